package policy

import (
	"context"
	"time"
)

// maxTurnMargin bounds the time that is kept between a pacer's turn and the caller's deadline.
const maxTurnMargin = 50 * time.Millisecond

// DenyIfLate turns an admission into a denial with WaitTooLong if a pacer's turn would come too late
// for the deadline of ctx, and reports whether it did. A turn is too late in the last tenth of the
// remaining time, or the last 50 ms if that is less, because the request needs time to be served.
//
// It is for callers that sleep for Wait themselves. They should then refund the check or cancel the
// reservation, so that another request gets the turn. now is time.Now, and is called only if there is a wait.
func (d *Decision) DenyIfLate(ctx context.Context, now func() time.Time) bool {
	if d.Wait() <= 0 {
		return false
	}
	deadline, ok := ctx.Deadline()
	if left := deadline.Sub(now()); !ok || d.Wait() <= left-min(left/10, maxTurnMargin) {
		return false
	}
	d.Allowed, d.Refusal, d.Remaining = false, WaitTooLong, 0
	return true
}

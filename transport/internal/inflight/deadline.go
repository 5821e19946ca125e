package inflight

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A deadlineChecker denies a request that a pacer would delay past its deadline, and refunds it.
// Otherwise an overloaded pacer would give all its turns to callers that have already given up.
type deadlineChecker struct{ lim Checker }

func (s *deadlineChecker) Check(ctx context.Context, req policy.Request) (d policy.Decision, err error) {
	d, err = s.lim.Check(ctx, req)
	if err == nil && d.DenyIfLate(ctx, time.Now) && req.IsTake() && !d.Degraded {
		req.Refund = true
		_, _ = s.lim.Check(context.WithoutCancel(ctx), req) // a failed refund only admits less later
	}
	return d, err
}

type canceller interface {
	Cancel(ctx context.Context, id string) error
}

// cancelLate cancels a reservation that was denied for its deadline. If that fails, its slot
// expires.
func (c *Call) cancelLate(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleWait)
	defer cancel()
	if canceller, ok := c.reserver.(canceller); ok {
		_ = canceller.Cancel(ctx, id)
	} else {
		_, _ = c.reserver.Settle(ctx, id, nil)
	}
}

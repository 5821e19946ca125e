package owner

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/engine/local/allowance"
	"github.com/drossel-dev/drossel/transport"
)

// Some operations have to wait until other nodes have returned the allowances of their key.

// maxAwaiting bounds the checks of other nodes that wait for a recall. Further ones are decided at once.
const maxAwaiting = 4096

// isGuarded reports whether an operation could break a promise of the Grantor.
func (o *Owner) isGuarded(c *transport.Check) bool {
	return o.Allowances.IsActive() && c.Cells == "" && !c.IsPassive()
}

func kindOf(c *transport.Check) allowance.Kind {
	switch r := c.Booking; {
	case r != nil && r.Verb == booking.Ask && !r.Granted && r.Paid == nil:
		return allowance.Book
	case r != nil:
		return allowance.Charge
	case c.Refund:
		return allowance.Refund
	case c.Look:
		return allowance.Look
	}
	return allowance.Take
}

// AwaitRecall waits until the channel from TryApply is closed, but for at most half of the time that an
// operation has left. So a holder that has failed never causes a fallback.
func AwaitRecall(ctx context.Context, returned <-chan struct{}, left time.Duration) {
	timer := time.NewTimer(left / 2)
	defer timer.Stop()
	select {
	case <-returned:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// answerAfterRecall answers a peer's check in the background, once the allowances of its key are back.
func (s *stream) answerAfterRecall(c transport.Check, part int, g *table.Group, returned <-chan struct{}) {
	o := s.owner
	begun := o.cl.Elapsed()
	g.Pin()
	o.awaiting.Add(1)
	s.tasks.Go(func() {
		defer o.awaiting.Add(-1)
		defer g.Release()
		AwaitRecall(s.ctx, returned, c.Within)
		if s.ctx.Err() != nil { // the sender asks again
			return
		}
		waited := o.cl.Elapsed() - begun
		c.Within -= waited
		if c.Ago > 0 {
			c.Ago += waited
		}
		a, _ := s.apply(&c, part, g, o.cl.Now(), false)
		if a.Status != transport.NotOwner || !s.answerLater(&c, part, g) {
			s.deferAnswer(a)
		}
	})
}

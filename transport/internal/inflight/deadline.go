package inflight

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// punctual is a Checker that denies a request whose turn at a pacer would come after its deadline,
// and returns the turn. Otherwise an overloaded pacer gives all turns to callers that have left by then.
type punctual struct{ lim Checker }

func (p *punctual) Check(ctx context.Context, req policy.Request) (d policy.Decision, err error) {
	d, err = p.lim.Check(ctx, req)
	if err == nil && d.DenyIfLate(ctx, time.Now) && req.IsTake() && !d.Degraded {
		req.Refund = true
		_, _ = p.lim.Check(context.WithoutCancel(ctx), req) // a failure only admits less later
	}
	return d, err
}

type canceller interface {
	Cancel(ctx context.Context, id string) error
}

// returnTurn cancels a reservation that was denied for its deadline. If that fails, its slot expires.
func (c *Call) returnTurn(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waitToSettle)
	defer cancel()
	if at, ok := c.at.(canceller); ok {
		_ = at.Cancel(ctx, id)
	} else {
		_, _ = c.at.Settle(ctx, id, nil)
	}
}

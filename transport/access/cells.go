package access

import (
	"context"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// Cells is Limiter for the Redis door. A token for some policies reaches only the keys that these name, and can't reset keys by their prefix.
func Cells(of door.Cells, by door.Limiter, policies func() *policy.Set) door.Cells {
	return cells{of, limiter{by: by}, policies}
}

type cells struct {
	of       door.Cells
	tokens   limiter
	policies func() *policy.Set
}

var (
	errUnnamed = fmt.Errorf("%w: the token is for some policies, and reaches only the keys that their redis_keys name", door.ErrForbidden)
	errRate    = fmt.Errorf("%w: the rate of the token is used up", policy.ErrUnavailable)
)

// ApplyCells implements door.Cells.
func (l cells) ApplyCells(ctx context.Context, calls []cell.Call) {
	stop := l.stops(ctx, calls)
	if stop == nil {
		l.of.ApplyCells(ctx, calls)
		return
	}
	for i := range calls {
		switch c := &calls[i]; {
		case stop.Err != nil:
			c.Err = stop.Err
		case c.Op.IsHit() && c.Op.Valid():
			c.Outcome = c.Op.Denial(stop.Decision.RetryAfter)
		case c.Op.Verb == cell.Expire || c.Op.Verb == cell.Read: // some libraries send them with each hit, and let it pass after an error
			l.of.ApplyCells(ctx, calls[i:i+1])
		default:
			c.Err = errRate
		}
	}
}

func (l cells) stops(ctx context.Context, calls []cell.Call) *policy.Result {
	c, ok := ctx.Value(callerKey{}).(*caller)
	if !ok {
		return nil
	}
	for i := 0; i < len(calls) && len(c.entry.Policies) > 0; i++ {
		if req, _ := l.policies().RequestOfRedisKey(calls[i].Key); c.entry.covers(req.Policy) != nil {
			c.guard.report(c.call, errUnnamed)
			return &policy.Result{Err: errUnnamed}
		}
	}
	if c.entry.limit == nil {
		return nil
	}
	return l.tokens.charge(ctx, c, int64(len(calls)))
}

// DeleteCells implements door.Cells.
func (l cells) DeleteCells(ctx context.Context, db uint8, prefix string) (int64, error) {
	switch c, ok := ctx.Value(callerKey{}).(*caller); {
	case ok && len(c.entry.Policies) > 0:
		return 0, errUnnamed
	case ok && c.entry.limit != nil && l.tokens.charge(ctx, c, 1) != nil:
		return 0, errRate
	}
	return l.of.DeleteCells(ctx, db, prefix)
}

package access

import (
	"context"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// Cells is the equivalent of Enforce for the Redis listener: it wraps next so that callers are
// restricted by their access tokens. A token that is limited to certain policies can access only
// the keys that those policies name, and cannot delete keys by prefix.
func Cells(next door.Cells, rates door.Limiter, policies func() *policy.Set) door.Cells {
	return cells{next, limiter{rates: rates}, policies}
}

type cells struct {
	next     door.Cells
	tokens   limiter
	policies func() *policy.Set
}

var (
	errKeyNotCovered = fmt.Errorf("%w: the access token is limited to certain policies, "+
		"and can access only the keys in their redis_keys", door.ErrForbidden)
	errRateExceeded = fmt.Errorf("%w: the access token's rate limit is exceeded", policy.ErrUnavailable)
)

// ApplyCells implements door.Cells.
func (l cells) ApplyCells(ctx context.Context, calls []cell.Call) {
	rejection := l.enforce(ctx, calls)
	if rejection == nil {
		l.next.ApplyCells(ctx, calls)
		return
	}
	for i := range calls {
		switch c := &calls[i]; {
		case rejection.Err != nil:
			c.Err = rejection.Err
		case c.Op.IsHit() && c.Op.Valid():
			c.Outcome = c.Op.Denial(rejection.Decision.RetryAfter)
		case c.Op.Verb == cell.Expire || c.Op.Verb == cell.Read:
			// Some libraries send these with every hit, and fail open if they get an error.
			l.next.ApplyCells(ctx, calls[i:i+1])
		default:
			c.Err = errRateExceeded
		}
	}
}

// enforce returns the result for all of calls if the caller's token does not permit them, or else
// nil.
func (l cells) enforce(ctx context.Context, calls []cell.Call) *policy.Result {
	c, ok := ctx.Value(callerKey{}).(*caller)
	if !ok {
		return nil
	}
	for i := 0; i < len(calls) && len(c.entry.Policies) > 0; i++ {
		if req, _ := l.policies().RequestOfRedisKey(calls[i].Key); c.entry.covers(l.policies, req.Policy) != nil {
			c.guard.recordRejection(c.call, errKeyNotCovered)
			return &policy.Result{Err: errKeyNotCovered}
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
		return 0, errKeyNotCovered
	case ok && c.entry.limit != nil && l.tokens.charge(ctx, c, 1) != nil:
		return 0, errRateExceeded
	}
	return l.next.DeleteCells(ctx, db, prefix)
}

package access

import (
	"context"

	"github.com/drossel-dev/drossel/transport/internal/backend"
	"github.com/drossel-dev/drossel/transport/lending"
)

// Lender wraps l so that callers admitted by a Guard get leases only for the policies of their
// access tokens. Callers with the same token are treated as one caller. A token with a rate limit
// gets no leases, because each of its checks must be counted.
func Lender(l lending.Lender) lending.Lender { return lender{l} }

type lender struct{ lending.Lender }

// Lend implements lending.Lender.
func (l lender) Lend(ctx context.Context, identity string, reqs []lending.Request) []lending.Grant {
	if hash, ok := TokenOf(ctx); ok {
		identity = hash.String()
	}
	c, ok := ctx.Value(callerKey{}).(*caller)
	if !ok {
		return l.Lender.Lend(ctx, identity, reqs)
	}
	grants := make([]lending.Grant, len(reqs))
	if c.refused != nil || c.entry.limit != nil {
		return grants
	}
	var covered []lending.Request
	var indexes []int
	for i := range reqs {
		if c.entry.covers(backend.Of(l.Lender).Policies, reqs[i].Check.Policy) == nil {
			covered, indexes = append(covered, reqs[i]), append(indexes, i)
		}
	}
	for i, g := range l.Lender.Lend(ctx, identity, covered) {
		grants[indexes[i]] = g
	}
	return grants
}

package access

import (
	"context"

	"github.com/drossel-dev/drossel/transport/lending"
)

// Lender returns a lender that asks l for callers whom a Guard has let in, as far as their tokens go. Callers with the same token count as one. A token with
// a rate of its own gets no leases, because each of its checks has to be counted.
func Lender(l lending.Lender) lending.Lender { return lender{l} }

type lender struct{ lending.Lender }

// Lend implements lending.Lender.
func (l lender) Lend(ctx context.Context, who string, reqs []lending.Request) []lending.Grant {
	if hash, ok := TokenOf(ctx); ok {
		who = hash.String()
	}
	c, ok := ctx.Value(callerKey{}).(*caller)
	if !ok {
		return l.Lender.Lend(ctx, who, reqs)
	}
	grants := make([]lending.Grant, len(reqs))
	if c.refused != nil || c.entry.limit != nil {
		return grants
	}
	var covered []lending.Request
	var places []int
	for i := range reqs {
		if c.entry.covers(reqs[i].Check.Policy) == nil {
			covered, places = append(covered, reqs[i]), append(places, i)
		}
	}
	for i, g := range l.Lender.Lend(ctx, who, covered) {
		grants[places[i]] = g
	}
	return grants
}

package lossguard

import (
	"context"
	"errors"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/edits"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/node/review"
)

// A Guard is safe for concurrent use.
type Guard struct {
	cl       *cluster.Cluster
	owned    *table.Table
	store    *keystore.Settings
	counters *rules.Counters
}

// New returns a Guard, and registers its calls with cl.
func New(cl *cluster.Cluster, owned *table.Table, store *keystore.Settings, counters *rules.Counters) *Guard {
	g := &Guard{cl, owned, store, counters}
	probesCall.Handle(&cl.Mux, g.serveProbes)
	return g
}

// Check returns an error that wraps policy.ErrLoss if a loss is certain, if a key has the state that one detaches,
// or if the search is incomplete. The losses are a result of review.Guarded.
func (g *Guard) Check(ctx context.Context, before, after *policy.Set, losses []review.Loss) error {
	q, err := g.inquire(ctx, before, after)
	hits := slices.DeleteFunc(slices.Clone(losses), func(l review.Loss) bool {
		return !l.IsCertain() && !q.holdsState(ctx, l)
	})
	if len(hits) > 0 {
		return edits.Refusal(hits, after, nil)
	}
	if err := errors.Join(err, q.err, ctx.Err()); err != nil {
		return edits.Refusal(losses, after, err)
	}
	return nil
}

// holdsState reports whether a key has protected usage or stored settings that l detaches.
func (q *inquiry) holdsState(ctx context.Context, l review.Loss) bool {
	p := find(q.before, l.Policy) // nil for a loss of the whole file
	switch l.Kind {
	case review.KeysChanged:
		return hasLimit(p, func(l *policy.Limit) bool { return q.hasUsage(p, l) }) || q.hasEntries(ctx, p)
	case review.TierRenamed:
		return q.storesTier(ctx, p, l.Name)
	case review.CustomersChanged:
		return q.hasCustomers(ctx)
	}
	return q.holdsLimit(ctx, p, l.Name)
}

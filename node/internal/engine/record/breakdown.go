package record

import (
	"cmp"
	"strings"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// otherLabel stands for all routes or tiers that the policies do not name, and for none.
const otherLabel = "(other)"

// A Breakdown counts denials by the routes and the tiers that the policies name. The zero value counts
// nothing.
type Breakdown struct{ current atomic.Pointer[labelCounters] }

// labelCounters are the counters for one set of policies. A map is nil if they name no such labels.
type labelCounters struct {
	byRoute, byTier map[string]*rules.Denials
	routes          policy.RouteLabels
	byRouteIndex    []*rules.Denials
	otherTier       *rules.Denials
}

// SetPolicies sets the labels. Those that remain keep their counts. Calls must not overlap.
func (b *Breakdown) SetPolicies(policies *policy.Set) {
	old := cmp.Or(b.current.Load(), new(labelCounters))
	c := &labelCounters{routes: policies.RouteLabels(), byTier: countersFor(policies.TierLabels(), old.byTier)}
	c.byRoute = countersFor(c.routes.Patterns, old.byRoute)
	for _, pattern := range c.routes.Patterns {
		c.byRouteIndex = append(c.byRouteIndex, c.byRoute[pattern])
	}
	c.byRouteIndex = append(c.byRouteIndex, c.byRoute[otherLabel])
	c.otherTier = c.byTier[otherLabel]
	b.current.Store(c)
}

func countersFor(labels []string, old map[string]*rules.Denials) map[string]*rules.Denials {
	if len(labels) == 0 {
		return nil
	}
	all := make(map[string]*rules.Denials)
	for _, label := range append([]string{otherLabel}, labels...) {
		all[label] = cmp.Or(old[label], new(rules.Denials))
	}
	return all
}

// Add counts n denials of a request, which may be nil.
func (b *Breakdown) Add(partition int, req *policy.Request, n uint64) {
	c := b.current.Load()
	if c == nil || req == nil {
		return
	}
	if c.byRoute != nil {
		c.byRouteIndex[c.routes.Index(req)].AddN(partition, n)
	}
	if c.byTier != nil {
		counter := c.otherTier
		if tier := req.Attribute(policy.TierAttribute); tier != "" {
			counter = cmp.Or(c.byTier[tier], counter)
		}
		counter.AddN(partition, n)
	}
}

// Counts returns the denials by label.
func (b *Breakdown) Counts() (byRoute, byTier map[string]uint64) {
	c := cmp.Or(b.current.Load(), new(labelCounters))
	return sumsOf(c.byRoute), sumsOf(c.byTier)
}

func sumsOf(counters map[string]*rules.Denials) map[string]uint64 {
	if counters == nil {
		return nil
	}
	sums := make(map[string]uint64, len(counters))
	for label, counter := range counters {
		sums[strings.ToValidUTF8(label, "?")] += counter.Sum()
	}
	return sums
}

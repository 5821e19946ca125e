package review

import (
	"maps"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// turns doubts a fair_by that has no effect.
func (r *reviewer) turns(p *policy.Policy) {
	switch {
	case len(p.FairBy) == 0:
	case !hasQueue(p):
		r.doubt(in(p, "fair_by"), "policy %q: no request waits, so fair_by has no effect: add max_wait, or leave it out", p.Name)
	case !slices.ContainsFunc(p.FairBy, func(part string) bool { return !slices.Contains(p.Key, part) }):
		r.doubt(in(p, "fair_by"), "policy %q: each key has its own queue, and fair_by has only parts of the key, so nobody takes turns: "+
			"name an attribute that differs within a key", p.Name)
	}
}

// hasQueue says whether a policy has a queue, or will have one when it leaves shadow mode.
func hasQueue(p *policy.Policy) bool {
	return p.MaxWait > 0 || slices.ContainsFunc(p.Variants(), (*policy.Policy).HasQueue)
}

// standings doubts tiers that a queue does not treat as the file suggests.
func (r *reviewer) standings(p *policy.Policy) {
	order := r.of.Tiers
	if len(order) == 0 || r.of.Attributes[policy.TierAttribute].Hash {
		return
	}
	queues := hasQueue(p)
	for _, name := range slices.Sorted(maps.Keys(p.Tiers)) {
		switch plan := p.Tiers[name]; {
		case queues && !plan.Unlimited && !slices.Contains(order, name):
			r.doubt(in(p, "tiers", name), "policy %q: the tiers of the file lack %q, so it is served as the worst, %q: add it there", p.Name, name, order[len(order)-1])
		case plan.Share > 0 && p.MaxWait == 0 && p.Protect == nil:
			r.doubt(in(p, "tiers", name, "share"), "policy %q: no request waits, so the share of tier %q has no effect: add max_wait, or leave it out", p.Name, name)
		case name == order[0] && plan.KeepBack != nil && *plan.KeepBack > 0:
			r.doubt(in(p, "tiers", name, "keep_back"), "policy %q: keep_back is what a tier leaves to better ones, and %q is the best: "+
				"write it for the worse tiers", p.Name, name)
		}
	}
}

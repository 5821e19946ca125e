package rules

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/local/allowance"
)

// setShortcuts determines how other nodes than the owner may decide the plan of a policy, beside leases.
func (p *Plan) setShortcuts() {
	needsOwner := func(l policy.Limit) bool {
		return l.Consistency != policy.Leased || l.InFlight || l.Learned || l.Credits
	}
	p.RepeatsDenials = !p.Queues && !slices.ContainsFunc(p.Limits, needsOwner)
	if !p.RepeatsDenials || !p.Leased || p.FailsClosed() || p.Sampler != nil {
		return
	}
	if p.Policy.BlockFor > 0 { // the owner has to be asked for the ban anyway
		return
	}
	for i := range p.Limits {
		if p.Policy.Lacks(i) { // its cost is 0, unlike that of the others
			return
		}
	}
	p.Floors = allowance.Floors(p.Limits)
}

// setStanding gives the plans of a rule standing allowances, if those of all its tiers can have them.
func (r *Rule) setStanding() {
	var all []*Plan
	for _, plans := range r.plans {
		if plans.Enforced != nil {
			all = append(all, plans.Enforced.forms()...)
		}
	}
	mayStand := !slices.ContainsFunc(all, func(p *Plan) bool { return !allowance.MayStand(p.Group, p.Floors) })
	for _, p := range all {
		p.MayStand = mayStand
	}
}

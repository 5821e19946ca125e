package policy

import "slices"

// TierAttribute is the attribute that selects one of a policy's Tiers.
const TierAttribute = "tier"

// A Plan holds the limits of a tier or an override, which apply instead of the policy's own.
type Plan struct {
	// Limits has 1 to MaxLimits entries.
	Limits []Limit
	// Unlimited admits every request. Limits must then be empty.
	Unlimited bool
	// KeepOthers makes Limits replace only the limits with the same names. A tier keeps the
	// policy's other limits, and an override keeps the other limits that the request would get
	// without it.
	KeepOthers bool
	// Share is a tier's weight in the queue. KeepBack is the fraction of each limit, in [0, 1),
	// that the tier leaves to higher tiers. Both require the tier to be in Definition.Tiers, and
	// default to values derived from its rank: see Standing. A tier that sets either and has no
	// Limits keeps the policy's limits.
	Share    float64
	KeepBack *float64
	// byTier replaces Limits, for requests of the given tiers, in an override with KeepOthers.
	// Parse fills it in if a map sets some fields of a limit and the tier changes others.
	byTier map[string][]Limit
}

// applyTo returns the limits of a request that would get others without the plan. All limits must
// be named.
func (plan *Plan) applyTo(others []Limit) []Limit {
	if !plan.KeepOthers || plan.Unlimited {
		return plan.Limits
	}
	all := slices.Clone(others)
	for _, l := range plan.Limits {
		if i := slices.IndexFunc(all, func(o Limit) bool { return o.Name == l.Name }); i >= 0 {
			all[i] = l
		} else {
			all = append(all, l)
		}
	}
	return all
}

// keepsAll reports whether the plan sets only its tier's standing, and changes no limit.
func (plan *Plan) keepsAll() bool {
	return plan.hasStanding() && len(plan.Limits) == 0 && !plan.Unlimited
}

// isLayer reports whether the plan keeps the limits that it does not name.
func (plan Plan) isLayer() bool { return plan.KeepOthers || plan.keepsAll() }

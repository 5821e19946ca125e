package rules

// A variant without concurrency limits still needs a plan for them if other variants have some, because a
// key's override may name one of those, or a tier that has one.

// slotless returns the plan that lacks all concurrency limits, for a variant of r that has none. It returns
// nil if no override can add one, or if there is no memory for the plan.
func (r *Rule) slotless(variant int) *Plan {
	enforced, lacked := r.plans[variant].Enforced, r.Policy.Variants()[variant].LackedInFlight()
	if lacked == nil || enforced == nil || enforced.IsStrict() {
		return nil
	}
	if pl, known := r.overrides.find("", enforced, true); known {
		return pl
	}
	pl, err := r.Set.builder.plan(lacked, r.Set.version, r.counts, nil, 0)
	if err != nil {
		return nil
	}
	pl.setRule(r, "")
	return r.overrides.add(planFor{"", enforced, true}, pl)
}

// LacksAll reports whether the plan has only limits of other variants, so that it limits nothing.
func (p *Plan) LacksAll() bool {
	for i := range p.Limits {
		if !p.Policy.Lacks(i) {
			return false
		}
	}
	return true
}

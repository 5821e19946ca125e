package rules

import (
	"slices"
	"sync/atomic"
)

// days has the plans for the billing days that requests may bring. Each is made when it is first needed.
type days [32]atomic.Pointer[Plan]

// OnDay returns the plan with months that begin on a day. If there is no memory for more limits, they begin on the first.
func (p *Plan) OnDay(day uint8) *Plan {
	if p == nil || p.days == nil || day <= 1 || int(day) >= len(p.days) {
		return p
	}
	if known := p.days[day].Load(); known != nil {
		return known
	}
	limits := slices.Clone(p.Limits)
	for i := range limits {
		if limits[i].StartsBy != "" {
			limits[i].Starts = day
		}
	}
	made, err := p.builder.planWith(p.Policy, limits, p.version, p.Counts, p.Keys, p.entry)
	if err != nil {
		return p
	}
	made.setRule(p.Rule, p.override)
	p.days[day].CompareAndSwap(nil, made)
	return p.days[day].Load()
}

// forms returns all plans that For may return.
func (p *Plan) forms() []*Plan {
	all := []*Plan{p}
	for day := uint8(2); p.days != nil && int(day) < len(p.days); day++ {
		all = append(all, p.OnDay(day))
	}
	for _, of := range all {
		if of.atOnce != nil {
			all = append(all, of.atOnce)
		}
	}
	return all
}

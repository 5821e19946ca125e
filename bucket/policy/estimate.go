package policy

import (
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// Until typical costs are known, a reservation holds defaultEstimate tokens of a unit, but at most
// 1/estimateShare of a limit.
const (
	defaultEstimate = 1000
	estimateShare   = 20
)

// EstimateOf returns how much of unit to reserve if the request gives no hint and typical costs are
// not yet known. It uses Estimates, then Estimate, and defaults to 1,000 or a twentieth of the
// unit's smallest limit, whichever is less. The result is at least 1 and at most that limit's
// capacity. For Requests it is always 1. p must belong to a Set, and may be a variant or a part of
// one.
func (p *Policy) EstimateOf(unit string) int64 {
	if unit == Requests {
		return 1
	}
	capacity := int64(bucket.MaxTokens)
	for i := range p.Limits {
		if l := &p.Limits[i]; !p.Lacks(i) && l.countedUnit() == unit {
			capacity = min(capacity, l.Most())
		}
	}
	estimate, configured := p.Estimates[unit]
	switch {
	case configured:
	case p.Estimate > 0:
		estimate = p.Estimate
	default:
		estimate = min(defaultEstimate, capacity/estimateShare)
	}
	return max(1, min(estimate, capacity))
}

// estimate reads cost.estimate: one number for all units, or a mapping by unit.
func (r *reader) estimate(n *yaml.Node, where string, p *Policy) {
	const want = "the amount to reserve, such as 1000 or {output_tokens: 1000}"
	if n.Kind != yaml.MappingNode {
		if r.expect(n, yaml.ScalarNode, where, want) {
			p.Estimate = r.positiveCount(n, where)
		}
		return
	}
	p.Estimates = map[string]int64{}
	if len(n.Content) == 0 {
		r.errorf(n, "%sno units: want %s", where, want)
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if unit := n.Content[i]; r.expectName(unit, where) {
			if _, duplicate := p.Estimates[unit.Value]; duplicate {
				r.errorf(unit, "%s%s appears twice: remove one", where, quoted(unit.Value))
			}
			p.Estimates[r.unit(unit, where)] = r.positiveCount(n.Content[i+1], where+unit.Value+": ")
		}
	}
}

// estimateProblems describes everything that is wrong with p.Estimate and p.Estimates.
func (p *Policy) estimateProblems() (problems []string) {
	check := func(what string, n, lowest int64) {
		if n < lowest || n > bucket.MaxTokens {
			problems = append(problems, fmt.Sprintf("cost: %s is %d, want 1 to %d", what, n, int64(bucket.MaxTokens)))
		}
	}
	check("estimate", p.Estimate, 0)
	for _, unit := range slices.Sorted(maps.Keys(p.Estimates)) {
		if unit == Price && p.priced {
			problems = append(problems,
				"cost: estimate: the price is computed from the estimates of the other units: remove it")
		}
		check("the estimate of "+quoted(unit), p.Estimates[unit], 1)
	}
	return problems
}

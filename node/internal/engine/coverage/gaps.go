package coverage

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
)

const (
	minMisses = 3 // fewer may be an operator's trial
	maxGaps   = 20
	maxListed = 20
)

// Suspects returns the needs that the nodes have missed often enough, sorted. Other nodes may have
// seen them met.
func Suspects(reports map[string]Report) []Need {
	misses := make(map[Need]int)
	for _, r := range reports {
		for _, m := range r.Missed {
			misses[m.Need] += m.Samples
		}
		for _, n := range r.Unpriced {
			misses[n] = minMisses
		}
	}
	maps.DeleteFunc(misses, func(_ Need, samples int) bool { return samples < minMisses })
	return slices.SortedFunc(maps.Keys(misses), Need.compare)[:min(len(misses), maxReported)]
}

// Gaps describes the suspects that none of the reports has as met.
func Gaps(policies *policy.Set, suspects []Need, reports map[string]Report) (gaps []overview.Gap) {
	var attributes []string
	met := make(map[Need]bool)
	for _, r := range reports {
		attributes = append(attributes, r.Attributes...)
		for _, n := range r.Met {
			met[n] = true
		}
	}
	slices.Sort(attributes)
	attributes = slices.Compact(attributes)
	for _, n := range suspects {
		if !met[n] && len(gaps) < maxGaps {
			gaps = append(gaps, describe(policies, n, attributes))
		}
	}
	return gaps
}

func describe(policies *policy.Set, n Need, attributes []string) overview.Gap {
	g := overview.Gap{Kind: string(n.Kind), Policy: n.Policy, Name: n.Name}
	switch n.Kind {
	case Unit:
		g.Fact = fmt.Sprintf("Policy %q limits the unit %q, which is never charged: no caller reports it.", n.Policy, n.Name)
		g.Remedy = "Send it in the costs of checks or the usage of settlements, or correct the unit. " +
			"Behind Envoy, set cost: {after: true} and send a descriptor with drossel_charge. Other gateways report no costs."
	case InFlight:
		g.Fact = fmt.Sprintf("Policy %q has in_flight or protect, but gets only plain checks, which take no slot.", n.Policy)
		g.Remedy = "Reserve and settle its requests, as the middleware and the LLM proxy do. Gateways cannot do that."
	case Price:
		describeUnpriced(&g)
	case Tier:
		g.Fact = fmt.Sprintf("Requests have the unknown tier %q, so they get the default limits. The policies have %s.",
			n.Name, quoted(policies.TierLabels()))
		g.Remedy = "Unless that is intended, correct the tier at the caller or in its API key, or add it to the policies."
		g.MayBeIntended = !policies.ResemblesTier(n.Name)
	default:
		g.Kind = "attribute"
		g.Fact = fmt.Sprintf(attributeFact(n.Kind)+" Callers send %s.", n.Policy, n.Name, quoted(attributes))
		g.Remedy = "Correct the name in the policy, or send the attribute: " +
			"from a gateway with --auth-attribute, or as an entry of Envoy's descriptor."
		if policies.APIKeys() != nil && slices.Contains([]string{"user", "tenant", policy.TierAttribute}, n.Name) {
			g.Remedy = fmt.Sprintf("It comes from API keys: set it in the keys, and send them as the attribute %q.",
				policies.APIKeys().Attribute)
		}
	}
	return g
}

func attributeFact(kind Kind) string {
	switch kind {
	case Key:
		return "Policy %q needs the attribute %q for its key, which none of its requests has."
	case Detail:
		return "A limit or weight of policy %q needs the attribute %q, which no caller sends."
	}
	return "Policy %q never matches, because it needs the attribute %q, which no caller sends."
}

// quoted lists the first names in quotes.
func quoted(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	var all []string
	for _, name := range names[:min(len(names), maxListed)] {
		all = append(all, fmt.Sprintf("%.*q", maxNameBytes, name))
	}
	if more := len(names) - len(all); more > 0 {
		all = append(all, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(all, ", ")
}

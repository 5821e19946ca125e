package coverage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
)

// mergeMismatches returns the shapes that the nodes have sampled often enough, sorted.
func mergeMismatches(reports map[string]Report) (merged []Mismatch) {
	var all []Mismatch
	for _, r := range reports {
		all = append(all, r.Mismatches...)
	}
	slices.SortFunc(all, func(a, b Mismatch) int {
		return cmp.Or(cmp.Compare(a.Shape, b.Shape), falseFirst(a.Limited, b.Limited),
			compareDifferences(a.Nearest, b.Nearest), cmp.Compare(a.Age, b.Age))
	})
	for _, m := range all {
		if last := len(merged) - 1; last >= 0 && merged[last].Shape == m.Shape && merged[last].Limited == m.Limited {
			merged[last].Samples += m.Samples
		} else {
			merged = append(merged, m)
		}
	}
	return slices.DeleteFunc(merged, func(m Mismatch) bool { return m.Samples < minMisses })
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// describeMismatch reports false if m is not worth a finding.
func (f *findings) describeMismatch(m Mismatch) (overview.Gap, bool) {
	d := m.Nearest
	g := overview.Gap{Kind: "unmatched", Policy: d.Policy, Name: d.Attribute, MayBeIntended: true}
	g.Fact = m.Shape + " match no policy, so they are not limited."
	p, err := f.policies.Policy(d.Policy)
	if d.Policy == "" || err != nil {
		g.Remedy = "Add a policy for them, or list them under exempt."
		return g, d.Policy == ""
	}
	isIdle := !f.met[Need{Kind: Match, Policy: d.Policy}]
	switch d.Cause {
	case withQuery, unknownDomain, otherOrder:
		g.MayBeIntended = false
	case otherConstant, otherKeys:
		g.MayBeIntended = !isIdle
	case otherHost:
		g.MayBeIntended = !isIdle || f.met[knownHost]
	}
	if m.Limited {
		g.Fact = fmt.Sprintf("%s do not match policy %q, which has %s.", m.Shape, p.Name, describePolicy(p))
	} else {
		g.Fact += fmt.Sprintf(" The nearest is %q, which has %s.", p.Name, describePolicy(p))
	}
	reason, remedy := explain(d)
	g.Fact += " " + reason
	if minutes := m.Age / 60; minutes > 0 {
		g.Fact += fmt.Sprintf(" The last was seen %d min ago.", minutes)
	}
	g.Remedy = remedy
	return g, !m.Limited || d.isNearMiss()
}

func explain(d Difference) (reason, remedy string) {
	const align = "Make the actions in Envoy's rate_limits and the policy agree, or list these requests under exempt."
	remedy = "If they should be limited, correct the policy or add one. Otherwise you can list them under exempt."
	switch d.Cause {
	case withQuery:
		return fmt.Sprintf("Their %q has a query, and would match without it.", d.Attribute),
			"Use the attribute route in the policy's when and key. It has no query."
	case unknownDomain:
		return "No policy has their domain.", "Use the same domain in Envoy's rate limit filter and in the policies."
	case otherOrder:
		return "Their keys are in another order.", align
	case otherKeys:
		return "Their keys differ.", align + " Nested keys must be actions of one descriptor."
	case lacking:
		return fmt.Sprintf("They lack %q.", d.Attribute), remedy
	case "":
		return "They lack a part of its key, or its not excludes them.", remedy
	case otherConstant:
		remedy = align
	}
	return fmt.Sprintf("Their %q has another value.", d.Attribute), remedy
}

// describePolicy returns a policy's condition and key, much as they are written.
func describePolicy(p *policy.Policy) string {
	const maxValues = 3
	var tests []string
	for _, name := range slices.Sorted(maps.Keys(p.When)) {
		text := "present"
		switch test := p.When[name]; {
		case test.Absent:
			text = "absent"
		case len(test.OneOf) == 1:
			text = fmt.Sprintf("%.200q", test.OneOf[0])
		case len(test.OneOf) > maxValues:
			text = "[" + quoted(test.OneOf[:maxValues]) + ", ...]"
		case len(test.OneOf) > 1:
			text = "[" + quoted(test.OneOf) + "]"
		}
		tests = append(tests, name+": "+text)
	}
	key := "key: [" + strings.Join(p.Key, ", ") + "]"
	if tests == nil {
		return key
	}
	return "when: {" + strings.Join(tests, ", ") + "} and " + key
}

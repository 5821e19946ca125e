package review

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// contradiction doubts a policy whose when and not leave no request.
func (r *reviewer) contradiction(p *policy.Policy) {
	if r.named[p.Name] { // it may be meant for others alone
		return
	}
	for _, not := range p.Not {
		if implies(p.When, not) {
			r.doubt(in(p, "when", "not"), "policy %q: every request that its when is for is one that its not is for as well, so it is for none: "+
				"leave one of the two out", p.Name)
			return
		}
	}
}

// limitsOfNone doubts limits that ask for what no request of their policy has.
func (r *reviewer) limitsOfNone(p *policy.Policy) {
	if r.named[p.Name] {
		return
	}
	r.limits(p, func(l *policy.Limit, path ...string) {
		for _, name := range slices.Sorted(maps.Keys(l.When)) {
			if of, said := p.When[name]; said && r.excludes(name, of, l.When[name]) {
				r.doubt(append(slices.Clone(path), "when", name), "policy %q: the limit is for none of its requests, for its when says otherwise of %q: "+
					"correct one of the two", p.Name, name)
				return
			}
		}
	})
}

// keyOfNone doubts a policy whose when is for requests that lack a part of the key. One that denies what lacks it may mean just these.
func (r *reviewer) keyOfNone(p *policy.Policy) {
	if r.named[p.Name] || p.Unlimited || p.OnMissing == policy.MissingDeny {
		return
	}
	becomes := "each is refused"
	if p.OnMissing == policy.MissingSkip {
		becomes = "it limits none"
	}
	for _, part := range p.Key {
		if lacks(p, part) {
			r.doubt(in(p, "key", part), "policy %q: its when is for requests without %q, which is a part of the key, so %s: correct one of the two",
				p.Name, part, becomes)
			return
		}
	}
}

// truths doubts a condition that asks for the value true of a part of the key, where it surely means that there is one.
func (r *reviewer) truths(p *policy.Policy) {
	for _, part := range p.Key {
		for _, name := range alternatives(part) {
			if values := p.When[name].OneOf; len(values) == 1 && slices.Contains([]string{"true", "yes"}, strings.ToLower(values[0])) {
				r.doubt(in(p, "when", name), "policy %q: its when is for the one %s %q, which is a part of the key: write %s: present if any is meant",
					p.Name, name, values[0], name)
			}
		}
	}
}

// excludes says whether no value of an attribute meets both of these.
func (r *reviewer) excludes(name string, a, b policy.Test) bool {
	switch {
	case a.Absent != b.Absent:
		return true
	case a.Absent, len(a.OneOf) == 0, len(b.OneOf) == 0, len(a.OneOf)*len(b.OneOf) > policy.MaxPatterns, r.isAddress(name):
		return false
	}
	for _, one := range a.OneOf {
		for _, other := range b.OneOf {
			if mayMeet(one, other) || mayMeet(spelt(name, one), spelt(name, other)) {
				return false
			}
		}
	}
	return true
}

// spelt returns a pattern such that two of them may meet wherever a policy takes some value for both.
func spelt(name, pattern string) string {
	switch name {
	case "host":
		return policy.Host(pattern)
	case "route":
		return strings.ReplaceAll(strings.ToLower(strings.TrimSuffix(pattern, "/")), "/*", "*")
	case "method":
		if pattern == "HEAD" {
			return "GET"
		}
	case policy.TierAttribute: // one that differs in capitals only is doubted for that
		return strings.ToLower(strings.TrimSpace(pattern))
	}
	return pattern
}

// mayMeet says whether a text may be of both patterns: it is false only if what they begin or end with differs.
func mayMeet(a, b string) bool {
	aBegin, aRest, aOpen := strings.Cut(a, "*")
	bBegin, bRest, bOpen := strings.Cut(b, "*")
	switch {
	case !aOpen && !bOpen:
		return a == b
	case !aOpen:
		return strings.HasPrefix(a, bBegin) && strings.HasSuffix(a, bRest[strings.LastIndexByte(bRest, '*')+1:])
	case !bOpen:
		return mayMeet(b, a)
	}
	aEnd, bEnd := aRest[strings.LastIndexByte(aRest, '*')+1:], bRest[strings.LastIndexByte(bRest, '*')+1:]
	return (strings.HasPrefix(aBegin, bBegin) || strings.HasPrefix(bBegin, aBegin)) && (strings.HasSuffix(aEnd, bEnd) || strings.HasSuffix(bEnd, aEnd))
}

// implies says whether whatever one condition holds of, the other surely does too.
func implies(a, b policy.Condition) bool {
	for name, want := range b {
		have, said := a[name]
		switch {
		case !said, have.Absent != want.Absent:
			return false
		case want.Absent, len(want.OneOf) == 0:
		case len(have.OneOf) == 0:
			return false
		case !slices.Equal(have.OneOf, want.OneOf) && !allWithin(have.OneOf, want.OneOf):
			return false
		}
	}
	return true
}

// allWithin says whether each of these patterns is surely matched by one of those: it is one of them, or text that one begins.
func allWithin(these, those []string) bool {
	for _, text := range these {
		if !slices.ContainsFunc(those, func(p string) bool {
			prefix, all := strings.CutSuffix(p, "*")
			return p == text || all && !strings.Contains(prefix, "*") && strings.HasPrefix(text, prefix)
		}) {
			return false
		}
	}
	return true
}

// conditions calls for every condition of the set, with the path to it.
func (r *reviewer) conditions(do func(c policy.Condition, path ...string)) {
	for i, c := range r.of.Exempt {
		do(c, "exempt", strconv.Itoa(i))
	}
	for i := range r.of.Policies {
		p := &r.of.Policies[i]
		do(p.When, in(p, "when")...)
		for i, c := range p.Not {
			do(c, in(p, "when", "not", strconv.Itoa(i))...)
		}
		r.limits(p, func(l *policy.Limit, path ...string) { do(l.When, append(path, "when")...) })
	}
}

// limits calls for every limit of a policy, its tiers and its overrides, with the path to it, which is the callee's.
func (r *reviewer) limits(p *policy.Policy, do func(l *policy.Limit, path ...string)) {
	all := func(limits []policy.Limit, path ...string) {
		path = append(path, "limits")
		names := r.text.fieldsOf(path...)
		for i := range limits {
			at := strconv.Itoa(i)
			if i < len(names) { // they are a map
				at = names[i]
			}
			do(&limits[i], append(slices.Clone(path), at)...)
		}
	}
	all(p.Limits, in(p)...)
	for of, plans := range map[string]map[string]policy.Plan{"tiers": p.Tiers, "overrides": p.Overrides} {
		for value, plan := range plans {
			all(plan.Limits, in(p, of, value)...)
		}
	}
}

// networksOf doubts a condition that asks of an attribute for a network, where the attribute is not one of addresses.
func (r *reviewer) networksOf(c policy.Condition, path ...string) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		for _, text := range c[name].OneOf {
			if _, err := netip.ParsePrefix(text); err == nil && !r.isAddress(name) {
				r.doubt(append(slices.Clone(path), name), "%s: %q is a network, but %q is compared as text, so that no address matches: "+
					"write attributes: {%s: {ipv4: 32, ipv6: 64}} above the policies", name, text, name, name)
				break
			}
		}
	}
}

func (r *reviewer) isAddress(name string) bool {
	a := r.of.Attributes[name]
	return a.IPv4 != 0 || a.IPv6 != 0
}

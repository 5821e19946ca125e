package review

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// The functions of this file compare conditions of two files, attribute by attribute. They return false
// if in doubt, so that an edit is reported unless it is plainly harmless.

func isAddress(a policy.Attribute) bool { return a.IPv4 != 0 || a.IPv6 != 0 }

// covers reports whether every request that satisfies narrow plainly satisfies wide.
func (c *comparison) covers(wide, narrow policy.Condition) bool {
	for name, want := range wide {
		have, isTested := narrow[name]
		if !isTested || have.Absent != want.Absent {
			return false
		}
		if len(want.OneOf) > 0 && !c.coversValues(name, want.OneOf, have.OneOf) {
			return false
		}
	}
	return true
}

// coversSpellings is covers for conditions that apply a limit, and so match all spellings of their values.
func (c *comparison) coversSpellings(wide, narrow policy.Condition) bool {
	return c.covers(withHEAD(withRoutes(wide, foldedRoute)), withRoutes(narrow, foldedRoute))
}

// literal returns a condition that passes at least the requests of scope when it is compared literally, as those
// that lift a limit are. No list has all spellings of a route.
func literal(scope policy.Condition) policy.Condition {
	return withHEAD(withRoutes(scope, func(route string) string {
		if strings.HasPrefix(route, "/") {
			return "/*"
		}
		return "*"
	}))
}

// foldedRoute returns the form in which a limit's route is compared.
func foldedRoute(route string) string {
	if strings.Contains(route, ";") {
		return route
	}
	return policy.Route(route)
}

// withRoutes returns a copy of c with each route converted.
func withRoutes(c policy.Condition, convert func(string) string) policy.Condition {
	if len(c["route"].OneOf) == 0 {
		return c
	}
	var routes []string
	for _, route := range c["route"].OneOf {
		routes = append(routes, convert(route))
	}
	c = maps.Clone(c)
	c["route"] = policy.Test{OneOf: routes}
	return c
}

// withHEAD returns a copy of c that lists HEAD if it lists GET.
func withHEAD(c policy.Condition) policy.Condition {
	methods := c["method"].OneOf
	if !slices.Contains(methods, "GET") {
		return c
	}
	c = maps.Clone(c)
	c["method"] = policy.Test{OneOf: append(slices.Clip(methods), "HEAD")}
	return c
}

// anyCovers reports whether one of all covers narrow.
func (c *comparison) anyCovers(all policy.Any, narrow policy.Condition) bool {
	return slices.ContainsFunc(all, func(wide policy.Condition) bool { return c.covers(wide, narrow) })
}

// coversValues is covers for the patterns of one attribute. An empty narrow stands for any value.
func (c *comparison) coversValues(name string, wide, narrow []string) bool {
	address := isAddress(c.before.def().Attributes[name]) || policy.IsAddressName(name)
	if address != (isAddress(c.after.def().Attributes[name]) || policy.IsAddressName(name)) {
		return false
	}
	if len(narrow) == 0 {
		return slices.Contains(wide, "*")
	}
	contains := policy.Matches // only a wildcard of the pattern matches a wildcard of the text
	rangeMark := "*"
	if address {
		contains = containsNetwork
		rangeMark = "/"
	}
	listed := map[string]bool{}
	var ranges []string
	for _, pattern := range wide {
		listed[pattern] = true
		if strings.Contains(pattern, rangeMark) {
			ranges = append(ranges, pattern)
		}
	}
	for _, text := range narrow {
		if !listed[text] && !slices.ContainsFunc(ranges, func(r string) bool { return contains(r, text) }) {
			return false
		}
	}
	return true
}

// containsNetwork reports whether a network contains an address or another network.
func containsNetwork(network, text string) bool {
	outer, err := netip.ParsePrefix(network)
	if err != nil {
		return false
	}
	if address, err := netip.ParseAddr(text); err == nil {
		return outer.Contains(address)
	}
	inner, err := netip.ParsePrefix(text)
	return err == nil && inner.Bits() >= outer.Bits() && outer.Contains(inner.Addr())
}

// areDisjoint reports whether plainly no request satisfies both conditions.
func (c *comparison) areDisjoint(a, b policy.Condition) bool {
	r := reviewer{def: c.after.def()}
	for name, test := range a {
		other, isTested := b[name]
		if isTested && r.excludes(name, test, other) {
			return true
		}
	}
	return false
}

var routeTemplate = regexp.MustCompile(`\{[^/]*\}`)

// loosened returns a test that passes at least the values of t, with "*" as its only special syntax.
func loosened(name string, t policy.Test) policy.Test {
	switch name {
	case "model": // a model has several spellings
		t.OneOf = nil
	case "route":
		t.OneOf = slices.Clone(t.OneOf)
		for i, route := range t.OneOf {
			t.OneOf[i] = routeTemplate.ReplaceAllString(policy.RouteTemplate(route), "*")
		}
	}
	return t
}

// both returns a condition that every request passes which satisfies a and b.
func (c *comparison) both(a, b policy.Condition) policy.Condition {
	all := policy.Condition{}
	maps.Copy(all, a)
	for name, test := range b {
		if !c.covers(policy.Condition{name: test}, a) {
			all[name] = test
		}
	}
	return all
}

// staysWithin reports whether the requests of scope that satisfy is plainly satisfy one of was.
// is and was lift limits.
func (c *comparison) staysWithin(scope, is policy.Condition, was policy.Any) bool {
	if c.anyCovers(was, is) {
		return true
	}
	for name, test := range is { // a list may have gained values outside the scope
		if len(test.OneOf) < 2 {
			continue
		}
		inScope := slices.DeleteFunc(slices.Clone(test.OneOf), func(value string) bool {
			return c.areDisjoint(policy.Condition{name: {OneOf: []string{value}}}, scope)
		})
		if len(inScope) > 0 {
			is = maps.Clone(is)
			is[name] = policy.Test{OneOf: inScope}
		}
	}
	return c.areDisjoint(is, scope) || c.anyCovers(was, c.both(literal(scope), is))
}

package review

import (
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

// checkRoutes warns about keys and conditions that overlook that clients can spell a route in
// several ways.
func (r *reviewer) checkRoutes() {
	type place struct {
		of   *policy.Policy
		text string
	}
	equivalent := map[string][]place{} // by policy.Route
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		for _, part := range p.Key {
			if slices.Contains(alternatives(part), "route") {
				r.warnf(pathIn(p, "key", part), `policy %q: key: "route" is compared as text, so each spelling of a path `+
					`(/a, /A, /a/, /a;b) gets its own bucket: match routes in "when", and remove them from the key, `+
					"unless the limiter runs behind a router",
					p.Name)
			}
		}
		for _, text := range p.When["route"].OneOf {
			if cleaned := headers.Path(text); strings.HasPrefix(text, "/") && cleaned != text {
				r.warnf(pathIn(p, "when", "route", text), "policy %q: route %q never matches, "+
					"because paths are decoded, cleaned and stripped of their query: write %q", p.Name, text, cleaned)
			}
			if strings.HasSuffix(text, "*/") {
				r.warnf(pathIn(p, "when", "route", text), "policy %q: route %q does not match the same routes without "+
					"the trailing slash, which many servers treat as equal: write %q",
					p.Name, text, strings.TrimSuffix(text, "/"))
			}
			if !strings.Contains(text, "*") {
				equivalent[policy.Route(text)] = append(equivalent[policy.Route(text)], place{p, text})
			}
		}
	}
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		for _, text := range p.When["route"].OneOf {
			for _, other := range equivalent[policy.Route(text)] {
				namesOther := func(c policy.Condition) bool { return slices.Contains(c["route"].OneOf, other.text) }
				if other.of != p && other.text != text && !namesOther(p.When) && !slices.ContainsFunc(p.Not, namesOther) {
					r.warnf(pathIn(p, "when", "route", text), "policy %q: route %q also matches %q of policy %q, "+
						"because many servers treat them as equal: if yours does not, write not: {route: %q}",
						p.Name, text, other.text, other.of.Name, other.text)
				}
			}
		}
	}
}

package review

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// builtinAttributes lists the attributes that Drossel's listeners set themselves, and the tier
// attribute. All other attributes come from the user's programs or from configured headers, and may
// have any name.
var builtinAttributes = []string{
	"route", "host", "method", "ip", policy.TierAttribute, envoyDomain, envoyDescriptor,
}

// identityAttributes lists the attributes that API keys, JWTs and the LLM proxy set.
var identityAttributes = []string{"user", "tenant", "model", "upstream"}

// routeSynonyms lists what other programs call the route.
var routeSynonyms = []string{"path", "uri", "url"}

// commonAttributes lists frequently used attribute names, which are assumed to be spelled
// correctly.
var commonAttributes = []string{"user", "tenant", "customer", "client", "model", "team", "account", "api_key"}

// maxNames bounds the number of names that are compared pairwise. A file with more is probably
// generated, and has no typos.
const maxNames = 200

// A use is an occurrence of an attribute or unit name in the file.
type use struct {
	name         string
	path         []string
	line, column int
	fromEnvoy    bool // chosen by Envoy's configuration, which may use any name
}

// checkAttributes refuses undeclared names that look like a standard attribute, and warns of those that
// look like another name in the file.
func (r *reviewer) checkAttributes() {
	uses := r.attributeUses()
	count := map[string]int{}
	var names []string // in the order of the text
	sentByEnvoy := map[string]bool{}
	for _, u := range uses {
		sentByEnvoy[u.name] = sentByEnvoy[u.name] || u.fromEnvoy
		count[u.name]++
		if count[u.name] == 1 {
			names = append(names, u.name)
		}
	}
	for _, u := range uses {
		_, declared := r.def.Attributes[u.name]
		if declared || sentByEnvoy[u.name] || slices.Contains(builtinAttributes, u.name) {
			continue
		}
		if intended := r.standardName(u.name); intended != "" {
			r.errorf(u.path, "attribute %q is not built in: did you mean %q? If your own code sends it, "+
				"write attributes: {%s: {}} above the policies", u.name, intended, yamlName(u.name))
		} else if len(names) > maxNames {
			continue
		} else if intended := intendedName(u.name, names, count); intended != "" {
			r.warnf(u.path, "attribute %q differs from %q elsewhere in this file: did you mean %q?",
				u.name, intended, intended)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.def.Attributes)) {
		if count[name] > 0 || r.def.APIKeys != nil && name == r.def.APIKeys.Attribute {
			continue
		}
		known := slices.Concat(names[:min(len(names), maxNames)], builtinAttributes)
		if intended := correction(name, known); intended != "" {
			r.errorf([]string{"attributes", name},
				"attribute %q: no policy uses it, and it does not apply to %q: did you mean %q?", name, intended, intended)
		}
	}
}

// standardName returns the standard attribute that is probably meant by another name, or "".
func (r *reviewer) standardName(name string) string {
	if slices.Contains(routeSynonyms, folded(name)) {
		return "route"
	}
	standard := slices.Concat(builtinAttributes, identityAttributes)
	if r.def.APIKeys != nil {
		standard = append(standard, r.def.APIKeys.Attribute)
	}
	return correction(name, standard)
}

// inEnvoyPolicy reports whether path leads into a policy for Envoy descriptors, whose names and
// values are chosen by Envoy's configuration.
func (r *reviewer) inEnvoyPolicy(path []string) bool {
	return path[0] == "policies" && r.forEnvoy[path[1]]
}

// intendedName returns the element of names that name is a misspelling of, or "". Of two similar
// names, the correct one is the one in commonAttributes, or else the one that occurs more often, or
// else the first.
func intendedName(name string, names []string, count map[string]int) string {
	if slices.Contains(commonAttributes, name) {
		return ""
	}
	for i, other := range names {
		preferred := slices.Contains(commonAttributes, other) ||
			count[name] == 1 && (count[other] > 1 || i < slices.Index(names, name))
		if preferred && isMisspelling(name, other) {
			return other
		}
	}
	return ""
}

// attributeUses returns all uses of attribute names, in source order.
func (r *reviewer) attributeUses() (all []use) {
	add := func(name string, path ...string) {
		at := r.doc.find(path...)
		_, hasDomain := r.doc.scalar("policies", path[1], "when", envoyDomain)
		isEntry := hasDomain && slices.Contains(routeSynonyms, name) // of a descriptor
		all = append(all, use{name, slices.Clone(path), at.Line, at.Column, r.inEnvoyPolicy(path) || isEntry})
	}
	r.forEachCondition(func(c policy.Condition, path ...string) {
		for _, name := range slices.Sorted(maps.Keys(c)) {
			add(name, append(slices.Clone(path), name)...)
		}
	})
	if r.def.Prices != nil && r.def.Prices.By != "" {
		add(r.def.Prices.By, "prices", "by")
	}
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		for _, part := range p.Key {
			for _, name := range alternatives(part) {
				add(name, pathIn(p, "key", part)...)
			}
		}
		for _, part := range p.FairBy {
			for _, name := range alternatives(part) {
				add(name, pathIn(p, "fair_by", part)...)
			}
		}
		if p.Usage != nil && p.Usage.Subject != "" {
			add(p.Usage.Subject, pathIn(p, "usage", "subject")...)
		}
		if p.Weights.By != "" {
			add(p.Weights.By, pathIn(p, "cost", "by")...)
		}
	}
	slices.SortStableFunc(all, byPosition)
	return all
}

func byPosition(a, b use) int {
	return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.column, b.column))
}

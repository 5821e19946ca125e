package coverage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
)

// describeAttribute describes an attribute that has not arrived. Many policies are meant for only some
// requests, so that alone is no mistake. It reports false if the policy is probably just idle.
func (f *findings) describeAttribute(n Need, p *policy.Policy) (overview.Gap, bool) {
	g := overview.Gap{Kind: "attribute", Policy: n.Policy, Name: n.Name}
	g.Fact = fmt.Sprintf(attributeFact(n.Kind)+" Callers send %s.", n.Policy, n.Name, quoted(f.attributes))
	if g.Remedy = f.diagnose(n.Name); g.Remedy != "" {
		return g, true
	}
	g.Remedy = "Correct the name in the policy, or send the attribute: " +
		"from a gateway with --auth-attribute, or as an entry of Envoy's descriptor."
	source := f.sourceOf(n.Name)
	if source != n.Name {
		g.Remedy = fmt.Sprintf("It comes from API keys: set it in the keys, and send them as the attribute %q.", source)
	}
	isUnlimited := slices.ContainsFunc(f.mismatches, func(m Mismatch) bool {
		return !m.Limited && m.Nearest.Policy == n.Policy
	})
	switch {
	case n.Kind == Key && (p.OnMissing != policy.MissingSkip || f.arrives(n.Name)),
		slices.Contains([]string{"route", "path", "method", "host", "ip"}, n.Name):
		return g, true
	case slices.Contains([]string{policy.TierAttribute, upstream, "model"}, n.Name):
		return g, false
	case slices.Contains([]string{"user", "tenant", "api_key"}, n.Name):
		if !isUnlimited && !f.arrives(source) {
			return g, false
		}
	case n.Kind != Condition, isUnlimited && len(p.When[n.Name].OneOf) == 0:
		return g, true
	}
	g.MayBeIntended = true
	g.Remedy = "That is expected if no such request was made yet. " + g.Remedy
	return g, true
}

func attributeFact(kind Kind) string {
	switch kind {
	case Key:
		return "Policy %q needs the attribute %q for its key, which none of its requests has."
	case Detail:
		return "A limit or weight of policy %q needs the attribute %q, which no caller sends."
	}
	return "Policy %q has not matched, because it needs the attribute %q, which no caller sends."
}

// diagnose returns a remedy if there is evidence that an attribute is missing by mistake, or else "".
func (f *findings) diagnose(name string) string {
	source := f.sourceOf(name)
	for _, sent := range f.attributes {
		if !f.arrives(source) && resembles(sent, source) {
			return fmt.Sprintf("If they send %.*q instead of %q, use one name on both sides.", maxNameBytes, sent, source)
		}
	}
	if remedy := f.unreadable[source]; remedy != "" && !f.arrives(source) {
		return remedy
	}
	switch {
	case f.arrives(name):
	case name == "tenant" && source != name && f.arrives("user"):
		return "The API keys in use have a user, but no tenant: set it in the keys. " +
			"If --llm-identity-header names the user, it has replaced the key: use --llm-attribute instead."
	case (name == "user" || name == "tenant") && source == name && f.arrives("api_key") && !f.isInKey("api_key"):
		return "API keys arrive, but are not verified: add api_keys to the policy file, and they supply this attribute."
	}
	return ""
}

// sourceOf returns the attribute that callers have to send for policies to see the named one.
func (f *findings) sourceOf(name string) string {
	keys := f.policies.APIKeys()
	if keys != nil && slices.Contains([]string{"user", "tenant", policy.TierAttribute}, name) {
		return keys.Attribute
	}
	return name
}

func (f *findings) arrives(name string) bool { return slices.Contains(f.attributes, name) }

// isInKey reports whether some policy counts by an attribute.
func (f *findings) isInKey(attribute string) bool {
	return slices.ContainsFunc(f.policies.Names(), func(name string) bool {
		p, _ := f.policies.Policy(name) // the name comes from the set
		return slices.Contains(strings.Split(strings.Join(p.Key, "|"), "|"), attribute)
	})
}

// resembles reports whether two names probably mean the same, like X-User-ID and user.
func resembles(a, b string) bool {
	a = stem(a)
	b = stem(b)
	return a == b || (min(len(a), len(b)) > 2 && levenshtein.ComputeDistance(a, b) == 1)
}

var separators = strings.NewReplacer("_", "", "-", "", ".", "")

func stem(name string) string {
	name = separators.Replace(strings.TrimPrefix(strings.ToLower(name), "x-"))
	for _, suffix := range []string{"id", "name"} {
		if name != suffix {
			name = strings.TrimSuffix(name, suffix)
		}
	}
	return name
}

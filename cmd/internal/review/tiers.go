package review

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// tiers doubts tiers that differ from another tier only in upper and lower case, or in spaces around them, and conditions that ask for such a
// tier. A request has one spelling, so only one of the two applies to it.
func (r *reviewer) tiers() {
	if r.of.Attributes[policy.TierAttribute].Hash {
		return
	}
	spelt := map[string]string{}
	look := func(name string, doubt func(known string)) {
		folded := strings.ToLower(strings.TrimSpace(name))
		if known, there := spelt[folded]; there && known != name {
			doubt(known)
		} else {
			spelt[folded] = name
		}
	}
	for _, name := range r.of.Tiers {
		look(name, func(known string) {
			r.doubt([]string{"tiers", name}, "tiers: %q is not %q, and a request has only one of them: use one spelling", name, known)
		})
	}
	for i := range r.of.Policies {
		p := &r.of.Policies[i]
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(p.Tiers))) { // small letters first
			look(name, func(known string) {
				r.doubt(in(p, "tiers", name), "policy %q: tier %q is not tier %q, and a request has only one of them: use one spelling", p.Name, name, known)
			})
		}
	}
	if keys := r.of.APIKeys; keys != nil {
		for i := range keys.Keys {
			name := keys.Keys[i].Tier
			if known, there := spelt[strings.ToLower(strings.TrimSpace(name))]; there && known != name {
				r.doubt([]string{"api_keys", "keys", strconv.Itoa(i), "tier"}, "api_keys: tier %q is not tier %q, so its limits do not apply to the key: use one spelling",
					name, known)
			}
		}
	}
	r.conditions(func(c policy.Condition, path ...string) {
		for _, name := range c[policy.TierAttribute].OneOf {
			if known, there := spelt[strings.ToLower(strings.TrimSpace(name))]; there && known != name {
				r.doubt(append(slices.Clone(path), policy.TierAttribute), "%s: %q is not tier %q, and a request has only one of them: use one spelling",
					policy.TierAttribute, name, known)
			}
		}
	})
}

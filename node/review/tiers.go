package review

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// checkTierSpelling warns about tier names that differ only in case or surrounding spaces, in
// definitions, API keys and conditions. A request has one spelling, so only one of the two names
// applies to it.
func (r *reviewer) checkTierSpelling() {
	if r.def.Attributes[policy.TierAttribute].Hash {
		return
	}
	spellings := map[string]string{}
	register := func(name string, warn func(known string)) {
		folded := strings.ToLower(strings.TrimSpace(name))
		if known, ok := spellings[folded]; ok && known != name {
			warn(known)
		} else {
			spellings[folded] = name
		}
	}
	for _, name := range r.def.Tiers {
		register(name, func(known string) {
			r.warnf([]string{"tiers", name},
				"tiers: %q differs from %q, and a request matches only one of them: use one spelling", name, known)
		})
	}
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(p.Tiers))) { // lower case first
			register(name, func(known string) {
				r.warnf(pathIn(p, "tiers", name), "policy %q: tier %q differs from tier %q, "+
					"and a request matches only one of them: use one spelling", p.Name, name, known)
			})
		}
	}
	if keys := r.def.APIKeys; keys != nil {
		for i := range keys.Keys {
			name := keys.Keys[i].Tier
			if known, ok := spellings[strings.ToLower(strings.TrimSpace(name))]; ok && known != name {
				r.warnf([]string{"api_keys", "keys", strconv.Itoa(i), "tier"},
					"api_keys: tier %q differs from tier %q, whose limits do not apply to the key: use one spelling",
					name, known)
			}
		}
	}
	r.forEachCondition(func(c policy.Condition, path ...string) {
		for _, name := range c[policy.TierAttribute].OneOf {
			if known, ok := spellings[strings.ToLower(strings.TrimSpace(name))]; ok && known != name {
				r.warnf(append(slices.Clone(path), policy.TierAttribute),
					"%s: %q differs from tier %q, and a request matches only one of them: use one spelling",
					policy.TierAttribute, name, known)
			}
		}
	})
}

package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// tierNames maps the name of every ranked or defined tier to itself. It also maps the folded name
// to the tier, unless the folded name is itself a tier. It returns nil if there are no tiers, or if
// tiers are secret.
func tierNames(policies []*Policy, order []string, attrs map[string]Attribute) map[string]string {
	if attrs[TierAttribute].Hash {
		return nil
	}
	all := slices.Clone(order)
	for _, p := range policies {
		all = slices.AppendSeq(all, maps.Keys(p.Tiers))
	}
	if len(all) == 0 {
		return nil
	}
	names := make(map[string]string)
	for _, name := range all {
		names[name] = name
	}
	for _, name := range all {
		if folded := foldedTier(name); names[folded] == "" || names[folded] != folded && name < names[folded] {
			names[folded] = name
		}
	}
	return names
}

// foldedTier converts a tier's name to lower case and trims spaces.
func foldedTier(name string) string { return strings.ToLower(strings.TrimSpace(name)) }

// HasTiers reports whether the set or one of its policies has tiers, unless they are secrets.
func (s *Set) HasTiers() bool { return s != nil && s.tiers != nil }

// MisspeltTier returns the tier that the request probably means, if the request's tier is unknown
// and differs from a known one only in case or surrounding spaces. Such a request does not get that
// tier's limits. The result is "" if the tier is correct or resembles none.
func (s *Set) MisspeltTier(req *Request) string {
	tier := req.Attribute(TierAttribute)
	if tier == "" || !s.HasTiers() || s.tiers[tier] == tier || len(tier) > maxTierBytes {
		return ""
	}
	return s.tiers[foldedTier(tier)]
}

// UnknownTier returns a warning if the set has tiers or conditions on them, but does not mention this one.
func (s *Set) UnknownTier(tier string) string {
	if s == nil || tier == "" || s.tiers[tier] == tier || s.def.Attributes[TierAttribute].Hash {
		return ""
	}
	if models := s.def.AllowedModels; models != nil && models.Tiers[tier] != nil {
		return ""
	}
	conditions := slices.Clone(s.exempt)
	for _, p := range s.sorted {
		conditions = append(conditions, p.when)
		conditions = append(conditions, p.not...)
		conditions = append(conditions, p.limitConditions...)
	}
	usesTiers := s.HasTiers()
	for _, t := range slices.Concat(conditions...) {
		if t.attribute == TierAttribute {
			if t.match(tier) {
				return ""
			}
			usesTiers = true
		}
	}
	if !usesTiers {
		return ""
	}
	advice := "check its spelling, or add it to tiers in the policy file"
	if near := nearest(tier, slices.Compact(slices.Sorted(maps.Values(s.tiers)))); len(near) > 0 {
		advice = "did you mean " + near[0] + "?"
	}
	return fmt.Sprintf("the policies have no tier %s, so the default limits apply: %s", quoted(tier), advice)
}

// TierOf returns the request's tier, and reports whether the policy defines it. p must belong to a
// Set.
func (p *Policy) TierOf(req *Request) (tier string, known bool) {
	tier = p.value(req, TierAttribute)
	return tier, p.tiers[tier] != nil
}

// FollowsTier reports whether the request's tier can affect the limits of a key with the given
// stored override, which is "" if there is none. p must belong to a Set.
func (p *Policy) FollowsTier(stored string) bool {
	if _, invalid := p.Stored(stored); stored == "" || invalid != nil {
		return true
	}
	s := p.readStored(stored, toApply)
	return s.keep && s.tier == ""
}

// maxTierBytes is the maximum length of a ranked tier, and of a tier that is checked for
// misspelling.
const maxTierBytes = 256

// StoredTier returns the tier that a stored override names. It returns "" if it names none of the policy,
// or if tiers are secrets.
func (p *Policy) StoredTier(stored string) string {
	var fields struct{ Tier string }
	err := yaml.Unmarshal([]byte(unescapeSlashes(stored)), &fields)
	if err != nil || p.tiers[fields.Tier] == nil || p.attrs[TierAttribute].Hash {
		return ""
	}
	return fields.Tier
}

package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unsafe"

	"go.yaml.in/yaml/v3"
)

// tierNames maps the name of every ranked or defined tier to itself. It also maps the folded name
// to the tier, unless the folded name is itself a tier. It returns nil if there are no tiers, or if
// tiers are secret.
func tierNames(policies map[string]*Policy, order []string, attrs map[string]Attribute) map[string]string {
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

// SameTier reports whether two names are the same tier: they differ at most in case and surrounding spaces.
func SameTier(a, b string) bool { return strings.EqualFold(strings.TrimSpace(a), strings.TrimSpace(b)) }

// spelledTier returns a tier as the policies spell it, or tier itself if they do not define it. names is the
// result of tierNames.
func spelledTier(names map[string]string, tier string) string {
	if names == nil || tier == "" {
		return tier
	}
	if name := names[tier]; name != "" || !foldTier.mayChange(tier) {
		return cmp.Or(name, tier)
	}
	var buf [64]byte
	return cmp.Or(names[string(foldTier.append(buf[:0], tier))], tier)
}

// Tier returns a tier as the set spells it, or name itself if the set neither defines nor ranks it.
func (s *Set) Tier(name string) string {
	if s == nil {
		return name
	}
	return spelledTier(s.tiers, name)
}

// tierOf returns the request's tier as the set spells it.
func (p *Policy) tierOf(req *Request) string {
	return spelledTier(p.tierNames, p.value(req, TierAttribute))
}

// HasTiers reports whether the set or one of its policies has tiers, unless they are secrets.
func (s *Set) HasTiers() bool { return s != nil && s.tiers != nil }

// UnknownTier returns a warning if the set has tiers or conditions on them, but does not mention this one.
func (s *Set) UnknownTier(tier string) string {
	if s == nil || tier == "" || s.tiers[s.Tier(tier)] != "" || s.def.Attributes[TierAttribute].Hash {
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
			if t.matchesForms(tier, (*patternSet).match) {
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
	tier = p.tierOf(req)
	return tier, p.tiers[tier] != nil
}

// FollowsTier reports whether the request's tier can affect the limits of a key with the given
// stored override, which is "" if there is none. p must belong to a Set.
func (p *Policy) FollowsTier(stored string) bool {
	if _, invalid := p.Stored(stored); stored == "" || invalid != nil || isRateOrQuota(stored) {
		return true
	}
	s := p.readStored(stored)
	return s.keep && s.tier == ""
}

// maxTierBytes is the maximum length of a ranked tier.
const maxTierBytes = 256

// StoredTier returns the tier that a stored override names. It returns "" if it names none of the policy,
// or if tiers are secrets.
func (p *Policy) StoredTier(stored string) string {
	var fields struct{ Tier string }
	err := yaml.Unmarshal([]byte(unescapeSlashes(stored)), &fields)
	fields.Tier = spelledTier(p.tierNames, fields.Tier)
	if err != nil || p.tiers[fields.Tier] == nil || p.attrs[TierAttribute].Hash {
		return ""
	}
	return fields.Tier
}

// patternsOf returns the sorted values and patterns that the policies' conditions and weights name for
// an attribute. It returns none of a secret.
func (s *Set) patternsOf(attribute string) (all []string) {
	if s == nil || s.def.Attributes[attribute].Hash {
		return nil
	}
	for _, p := range s.sorted {
		all = append(all, p.When[attribute].OneOf...)
		if p.Weights.By == attribute {
			all = slices.AppendSeq(all, maps.Keys(p.Weights.Weights))
		}
		for _, v := range p.allVariants {
			for i := range v.Limits {
				all = append(all, v.Limits[i].When[attribute].OneOf...)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// TierLabels returns the sorted tiers that the set ranks, defines or names in a condition, unless
// tiers are secrets.
func (s *Set) TierLabels() []string {
	all := slices.DeleteFunc(s.patternsOf(TierAttribute), func(text string) bool { return strings.Contains(text, "*") })
	if s.HasTiers() {
		all = slices.AppendSeq(all, maps.Values(s.tiers))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// ResemblesTier reports whether name looks like a misspelling of one of TierLabels.
func (s *Set) ResemblesTier(name string) bool { return len(nearest(name, s.TierLabels())) > 0 }

// RouteLabels classifies routes by the patterns of a set.
type RouteLabels struct {
	// Patterns are the routes that the policies' conditions and weights name, sorted.
	Patterns []string
	finder   *weigher // a pattern's weight is its index
}

// RouteLabels indexes the routes that the set names.
func (s *Set) RouteLabels() RouteLabels {
	patterns := s.patternsOf(routeAttribute)
	w := Weights{By: routeAttribute, Weights: make(map[string]int64)}
	for i, text := range patterns {
		w.Weights[text] = int64(i)
	}
	return RouteLabels{patterns, newWeigher(&w, nil)}
}

// Index returns the index of the most specific pattern that the request's route matches, or
// len(l.Patterns) if there is none. It does not allocate. So unlike a condition, it ignores only a
// trailing slash, and ASCII case in routes of up to 256 bytes.
func (l *RouteLabels) Index(req *Request) int {
	best := min(l.rank(req.Attributes[routeAttribute]), l.rank(req.Attributes[sentPathAttribute]))
	if best == len(l.Patterns) {
		return best
	}
	return int(l.finder.weights[best])
}

func (l *RouteLabels) rank(route string) int {
	if route == "" {
		return len(l.Patterns)
	}
	best := len(l.Patterns)
	found := func(ids []int32) { best = min(best, int(ids[0])) }
	l.finder.written.search(route, found)
	var buf [256]byte
	if len(route) <= len(buf) {
		for i := range len(route) {
			buf[i] = route[i]
			if 'A' <= route[i] && route[i] <= 'Z' {
				buf[i] += 'a' - 'A'
			}
		}
		if normal := strings.TrimSuffix(unsafe.String(&buf[0], len(route)), "/"); normal != route || best == len(l.Patterns) {
			l.finder.normalized.search(normal, found)
		}
	}
	return l.finder.templates.lowest(route, best)
}

package policy

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Exempt reports whether the request is exempt from all limits.
func (s *Set) Exempt(req *Request) bool {
	return s != nil && s.exempt != nil && firstMatch(s.exempt, nil, req) >= 0
}

// WaivesKey reports whether the request is exempt by its route or method alone, and so passes with any
// credentials or none. Other exemptions only lift limits.
func (s *Set) WaivesKey(req *Request) bool {
	return s != nil && slices.ContainsFunc(s.exempt, func(c condition) bool { return c.isByRoute() && c.holds(nil, req) })
}

// HasConditions reports whether attributes other than its key can affect a request that names its policy.
func (s *Set) HasConditions() bool {
	if s == nil {
		return false
	}
	return s.Exempts() || slices.ContainsFunc(s.sorted, func(p *Policy) bool {
		return len(p.With)+len(p.FairBy) > 0 || p.Weights.By != "" || p.Usage != nil && p.Usage.Subject != "" ||
			slices.ContainsFunc(p.Variants(), func(v *Policy) bool { return v.limitConditions != nil })
	})
}

// Exempts reports whether the set has any exemptions.
func (s *Set) Exempts() bool { return s != nil && len(s.exempt) > 0 }

// rejectExplicitKey returns an error if req has an explicit key, which is meaningless without a
// policy name.
func rejectExplicitKey(req *Request) error {
	if !req.hasKey() {
		return nil
	}
	return fmt.Errorf("%w: the request has a key but names no policy: "+
		"name a policy, or send attributes instead of the key", ErrInvalid)
}

// Match appends the policies that match a request without a policy name, sorted by name. The error
// wraps ErrInvalid if the request has an explicit key.
//
// Match uses an index, so its running time does not grow with the number of policies as long as
// their conditions require different values or patterns of an attribute. It does not allocate if
// into has enough capacity, except to normalize a host or route (see Host and Route).
func (s *Set) Match(req *Request, into []*Policy) ([]*Policy, error) {
	if err := rejectExplicitKey(req); err != nil || s == nil {
		return into, err
	}
	start := len(into)
	try := func(which []int32) {
		for _, i := range which {
			if p := s.sorted[i]; p.matches(req) {
				into = append(into, p)
			}
		}
	}
	try(s.match.always)
	for i := range s.match.byAttribute {
		m := &s.match.byAttribute[i]
		value := req.Attribute(m.attribute)
		if value == "" {
			continue
		}
		m.search(value, try)
		if m.attribute != routeAttribute {
			continue
		}
		if r, ok := routingOf(req, value); ok {
			// patterns[0] and upstream[0] are empty or value, which has been searched.
			others := [...]string{r.path, r.spelling, r.decoded[0], r.decoded[1], r.patterns[1], r.upstream[1]}
			for _, other := range slices.Compact(others[:]) {
				if other != "" {
					m.search(other, try)
				}
			}
		}
	}
	found := into[start:]
	if len(found) < 2 {
		return into, nil
	}
	slices.SortFunc(found, func(a, b *Policy) int { return a.index - b.index })
	return into[:start+len(slices.Compact(found))], nil
}

// matches reports whether the policy applies to a request that names no policy.
func (p *Policy) matches(req *Request) bool {
	return !p.IsOnlyNamed() && p.when.holds(nil, req) && (p.not == nil || firstMatch(p.not, nil, req) < 0)
}

// CouldMatch reports whether the attributes that a request has satisfy the policy's condition, so that
// only missing ones can keep it from matching. p must belong to a Set.
func (p *Policy) CouldMatch(req *Request) bool {
	for i := range p.when {
		if value := req.Attribute(p.when[i].attribute); value != "" && !p.when[i].holdsFor(req, value) {
			return false
		}
	}
	return firstMatch(p.not, nil, req) < 0
}

// matcher is an index that finds candidate policies for a request. Each policy is indexed by at
// most one of its tests. Policies are identified by their position in Set.sorted.
type matcher struct {
	always      []int32 // policies without an indexable test
	byAttribute []attributeMatcher
}

// attributeMatcher indexes policies by the values and patterns that they require of one attribute.
type attributeMatcher struct {
	attribute  string
	normalizer normalizer
	values     map[string][]int32
	patterns   patternIndex
}

// search calls try with the policies that may accept a value.
func (m *attributeMatcher) search(value string, try func(which []int32)) {
	if m.normalizer == asTier && m.patterns.isEmpty() { // this does not allocate
		var buf [64]byte
		try(m.values[string(foldTier.append(buf[:0], value))])
		return
	}
	whole, trimmed := m.normalizer.forms(value)
	for i, form := range [...]string{value, whole, trimmed} {
		if (i > 0 && form == value) || (i > 1 && form == whole) {
			continue
		}
		try(m.values[form])
		m.patterns.search(form, try)
	}
}

func newMatcher(policies []*Policy) (m matcher) {
	counts := make(map[attributeValue]int)
	for _, p := range policies {
		for i := range p.when {
			for text := range p.when[i].all() {
				counts[attributeValue{p.when[i].attribute, text}]++
			}
		}
	}
	for i, p := range policies {
		t := p.when.mostSelective(counts)
		if t == nil {
			m.always = append(m.always, int32(i))
			continue
		}
		a := m.forAttribute(t)
		for written := range t.all() {
			for _, text := range t.normalizer.spellings(written) {
				if t.templates != nil {
					text = withWildcards(text)
				}
				if strings.Contains(text, "*") {
					a.patterns.add(text, int32(i))
				} else {
					a.values[text] = append(a.values[text], int32(i))
				}
			}
		}
	}
	return m
}

// attributeValue is a value or pattern that a condition requires of an attribute.
type attributeValue struct{ attribute, text string }

// mostSelective returns the test to index c by: the one whose most common value is required by the
// fewest policies, according to counts. It returns nil if no test has values or patterns.
func (c condition) mostSelective(counts map[attributeValue]int) (best *test) {
	bestCount := 0
	for i := range c {
		t := &c[i]
		if t.absent || len(t.networks) > 0 || t.values == nil && t.patterns == nil {
			continue
		}
		count := 0
		for text := range t.all() {
			count = max(count, counts[attributeValue{t.attribute, text}])
		}
		if best == nil || count < bestCount {
			best, bestCount = t, count
		}
	}
	return best
}

// all yields the test's values and patterns.
func (t *test) all() iter.Seq[string] {
	return func(yield func(string) bool) {
		for text := range t.values {
			if !yield(text) {
				return
			}
		}
		for _, text := range t.patterns {
			if !yield(text) {
				return
			}
		}
		for _, c := range t.withMethods {
			for text := range c[len(c)-1].all() { // the route sorts after the method
				if !yield(text) {
					return
				}
			}
		}
	}
}

func (m *matcher) forAttribute(t *test) *attributeMatcher {
	for i := range m.byAttribute {
		if m.byAttribute[i].attribute == t.attribute {
			return &m.byAttribute[i]
		}
	}
	m.byAttribute = append(m.byAttribute, attributeMatcher{
		attribute: t.attribute, normalizer: t.normalizer, values: map[string][]int32{},
	})
	return &m.byAttribute[len(m.byAttribute)-1]
}

// A patternIndex finds the patterns that a text matches, without trying each. It is a radix tree of
// their literal text, in which every "*" leads to another tree. The zero value is empty.
//
// A search enters each tree at most once and scans the text once there, so no text can make it
// backtrack.
type patternIndex struct {
	label    string // the literal text between the parent and this node
	children []*patternIndex
	firsts   string        // the first byte of each child's label
	isFirst  [4]uint64     // firsts as a bit set
	star     *patternIndex // the rest of the patterns that continue with "*"
	ids      []int32       // the patterns that end here
}

func (x *patternIndex) isEmpty() bool { return x.children == nil && x.star == nil }

// add adds a pattern under an ID, which need not be unique.
func (x *patternIndex) add(pattern string, id int32) {
	literal, rest, hasStar := strings.Cut(pattern, "*")
	n := x.insert(literal)
	if !hasStar {
		n.ids = append(n.ids, id)
		return
	}
	if n.star == nil {
		n.star = new(patternIndex)
	}
	n.star.add(strings.TrimLeft(rest, "*"), id)
}

// insert returns the node that literal leads to, which it creates if necessary.
func (x *patternIndex) insert(literal string) *patternIndex {
	if literal == "" {
		return x
	}
	i := strings.IndexByte(x.firsts, literal[0])
	if i < 0 {
		return x.addChild(&patternIndex{label: literal})
	}
	child, shared := x.children[i], 0
	for shared < min(len(literal), len(child.label)) && literal[shared] == child.label[shared] {
		shared++
	}
	if shared < len(child.label) {
		child.label = child.label[shared:]
		x.children[i] = &patternIndex{label: literal[:shared]}
		x.children[i].addChild(child)
	}
	return x.children[i].insert(literal[shared:])
}

func (x *patternIndex) addChild(child *patternIndex) *patternIndex {
	first := child.label[0]
	x.children = append(x.children, child)
	x.firsts += child.label[:1]
	x.isFirst[first/64] |= 1 << (first % 64)
	return child
}

// search calls found with the IDs of each pattern that text matches.
func (x *patternIndex) search(text string, found func(ids []int32)) { x.searchAt(text, 0, found) }

// searchAt searches the patterns whose next literal is at text[start:].
func (x *patternIndex) searchAt(text string, start int, found func(ids []int32)) {
	for n, end := x, start; ; end += len(n.label) {
		// Only the first occurrence of a literal counts, because it leaves the most text for the rest.
		// Looking backwards keeps this linear if there are many.
		if n.star != nil && (start == 0 || strings.LastIndex(text[:end-1], text[start:end]) < 0) {
			n.star.searchAnywhere(text[end:], found)
		}
		if end == len(text) {
			if n.ids != nil {
				found(n.ids)
			}
			return
		}
		i := strings.IndexByte(n.firsts, text[end])
		if i < 0 || !strings.HasPrefix(text[end:], n.children[i].label) {
			return
		}
		n = n.children[i]
	}
}

// searchAnywhere searches a tree that follows a "*".
func (x *patternIndex) searchAnywhere(text string, found func(ids []int32)) {
	if x.ids != nil {
		found(x.ids)
	}
	if x.children == nil {
		return
	}
	for start := range len(text) {
		if c := text[start]; x.isFirst[c/64]&(1<<(c%64)) != 0 {
			x.searchAt(text, start, found)
		}
	}
}

// A patternSet is a set of literal values and wildcard patterns.
type patternSet struct {
	values    map[string]bool
	patterns  []string
	index     *patternIndex  // of patterns, if there are more than fewPatterns
	templates *templateIndex // of the routes with parameters, or nil
}

// fewPatterns is how many patterns are tried one by one, which then needs less memory and no more time.
const fewPatterns = 4

func (s *patternSet) add(text string) {
	if !strings.Contains(text, "*") {
		if s.values == nil {
			s.values = make(map[string]bool)
		}
		s.values[text] = true
		return
	}
	s.patterns = append(s.patterns, text)
	if s.index != nil {
		s.index.add(text, 0)
	} else if len(s.patterns) > fewPatterns {
		s.index = new(patternIndex)
		for _, p := range s.patterns {
			s.index.add(p, 0)
		}
	}
}

// addTemplate makes the parameters of a route, which has been added, match segments.
func (s *patternSet) addTemplate(route string) {
	if !strings.Contains(RouteTemplate(route), "{") {
		return
	}
	if s.templates == nil {
		s.templates = new(templateIndex)
	}
	s.templates.add(route, 0)
}

func (s *patternSet) match(value string) bool {
	return s.matchText(value) || (s.templates != nil && s.templates.lowest(value, 1) == 0)
}

// matchText is match, but parameters stand for themselves.
func (s *patternSet) matchText(value string) (ok bool) {
	if s.values[value] {
		return true
	}
	if s.index == nil {
		return slices.ContainsFunc(s.patterns, func(p string) bool { return matches(p, value) })
	}
	s.index.search(value, func([]int32) { ok = true })
	return ok
}

// For returns the variant that applies to the request. p must belong to a Set. It does not
// allocate, except to look up an override for a key with several parts.
func (p *Policy) For(req *Request) *Policy {
	v := p
	if p.overrides != nil && p.usesFirstAlternatives(req) {
		if override := p.overrideFor(req); override != nil {
			v = override
		}
	}
	if v.tiers != nil {
		if tier := v.tierFor(req); tier != nil {
			return tier
		}
	}
	return v
}

// tierFor returns the variant for the request's tier, or nil.
func (p *Policy) tierFor(req *Request) *Policy {
	tier := p.value(req, TierAttribute)
	if v := p.tiers[tier]; v != nil || tier == "" {
		return v
	}
	return p.tiers[spelledTier(p.tierNames, tier)]
}

// overrideFor returns the variant for the request's key, or nil.
func (p *Policy) overrideFor(req *Request) *Policy {
	if value, _ := p.keyValue(req, 0); len(p.parts) == 1 && p.parts[0].folds[0].mayChange(value) && isPlainText(value) {
		var buf [128]byte
		return p.overrides[string(p.parts[0].folds[0].append(buf[:0], value))]
	}
	return p.overrides[p.overrideKey(req)]
}

// usesFirstAlternatives reports whether every part of the key comes from its first alternative.
// Overrides apply only then: with the key "user|device", a device must not get the override of a
// user with the same name.
func (p *Policy) usesFirstAlternatives(req *Request) bool {
	for i := range p.parts {
		if _, alt := p.keyValue(req, i); alt > 0 {
			return false
		}
	}
	return true
}

// overrideKey is like KeyText, but keeps credentials. It does not allocate for a plain key with one part.
func (p *Policy) overrideKey(req *Request) string {
	if len(p.parts) == 1 && !p.parts[0].address {
		if v, _ := p.keyValue(req, 0); isPlainText(v) {
			return p.parts[0].folds[0].of(v)
		}
	}
	return p.keyText(req, keepCredentials)
}

// Selectors returns the values that select a request's variant: its key in Overrides, and its tier.
// The policy need not have an entry for either. The key is empty if no entry can match. p must
// belong to a Set, and may be a variant.
func (p *Policy) Selectors(req *Request) (key, tier string) {
	if !p.HasSecret() && p.usesFirstAlternatives(req) {
		key = p.overrideKey(req)
	}
	return key, p.tierOf(req)
}

// Select is like For, but takes the results of Selectors.
func (p *Policy) Select(key, tier string) *Policy {
	v := p
	if override := p.overrides[key]; override != nil {
		v = override
	}
	if tiered := v.tiers[tier]; tiered != nil {
		return tiered
	}
	return v
}

// SelectorValues yields all keys and tiers that select a variant. p must belong to a Set.
func (p *Policy) SelectorValues() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, variants := range [...]map[string]*Policy{p.overrides, p.tiers} {
			for value := range variants {
				if !yield(value) {
					return
				}
			}
		}
	}
}

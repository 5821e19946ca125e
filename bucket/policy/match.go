package policy

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Exempt says whether a request is one that is never limited.
func (s *Set) Exempt(req *Request) bool {
	return s != nil && s.exempt != nil && one(s.exempt, nil, req) >= 0
}

// Exempts says whether any requests are never limited.
func (s *Set) Exempts() bool { return s != nil && len(s.exempt) > 0 }

// noKey refuses a key that is given outright though no policy is named: its parts are nothing by themselves.
func noKey(req *Request) error {
	if !req.hasKey() {
		return nil
	}
	return fmt.Errorf("%w: it has a key and names no policy: name one, or give attributes instead of the key", ErrInvalid)
}

// Match appends the policies that are for a request which names none, by name. It does not allocate if there is room for them, and
// takes no longer for many policies than for few, if their conditions ask for different values of an attribute, or for values that
// begin differently. A host or route that is not in its usual spelling (Host, Route) is an allocation more.
//
// The error wraps ErrInvalid if the request has a key outright.
func (s *Set) Match(req *Request, into []*Policy) ([]*Policy, error) {
	if err := noKey(req); err != nil || s == nil {
		return into, err
	}
	begun := len(into)
	try := func(which []int32) {
		for _, i := range which {
			if p := s.sorted[i]; p.matches(req) {
				into = append(into, p)
			}
		}
	}
	try(s.match.always)
	for i := range s.match.by {
		m := &s.match.by[i]
		value := req.Attribute(m.attribute)
		if value == "" {
			continue
		}
		whole, trimmed := m.spelling.forms(value)
		for i, form := range [...]string{value, whole, trimmed} {
			if i > 0 && form == value || i > 1 && form == whole {
				continue
			}
			try(m.values[form])
			for at := m.longest(form); at >= 0; at = m.prefixes[at].shorter {
				if p := &m.prefixes[at]; strings.HasPrefix(form, p.text) {
					try(p.policies)
				}
			}
		}
	}
	found := into[begun:]
	slices.SortFunc(found, func(a, b *Policy) int { return a.index - b.index })
	return into[:begun+len(slices.Compact(found))], nil
}

// Replaced returns the names of the policies whose place this one takes for a request that it is for. There are none if the request's route is only
// another spelling of one that the policy is for: then all count. The policy is one of a Set, and the slice is shared.
func (p *Policy) Replaced(req *Request) []string {
	if len(p.Replaces) == 0 || !p.whenReplaces.holds(nil, req) {
		return nil
	}
	return p.Replaces
}

// Replaces says whether any policy replaces another.
func (s *Set) Replaces() bool { return s != nil && s.replaces }

// matches says whether the policy is for a request.
func (p *Policy) matches(req *Request) bool {
	return !p.IsOnlyNamed() && p.when.holds(nil, req) && (p.not == nil || one(p.not, nil, req) < 0)
}

// matcher finds the policies whose conditions may hold.
type matcher struct {
	always []int32 // whatever the attributes
	by     []attributeMatcher
}

// attributeMatcher finds those that ask for values of one attribute.
type attributeMatcher struct {
	attribute string
	spelling  spelling
	values    map[string][]int32
	prefixes  []prefix // sorted
}

// prefix is the beginning of values.
type prefix struct {
	text     string
	shorter  int // the place of the longest other one that this begins with, or -1
	policies []int32
}

func newMatcher(policies []*Policy) (m matcher) {
	asks := make(map[asked]int)
	for _, p := range policies {
		for i := range p.when {
			for text := range p.when[i].all() {
				asks[asked{p.when[i].attribute, text}]++
			}
		}
	}
	for i, p := range policies {
		t := p.when.distinct(asks)
		if t == nil {
			m.always = append(m.always, int32(i))
			continue
		}
		a := m.of(t)
		for value := range t.values {
			for _, text := range t.spelling.spellings(value) {
				a.values[text] = append(a.values[text], int32(i))
			}
		}
		for _, pattern := range t.patterns {
			for _, text := range t.spelling.spellings(pattern) {
				a.prefixes = append(a.prefixes, prefix{text: strings.TrimSuffix(text, "*"), policies: []int32{int32(i)}})
			}
		}
	}
	for i := range m.by {
		m.by[i].order()
	}
	return m
}

// asked is a value of an attribute, or the beginning of one and a star, that conditions ask for.
type asked struct{ attribute, text string }

// distinct returns the test by which the condition is best told from others, or nil: that of which each text is asked for by the fewest.
func (c condition) distinct(asks map[asked]int) (best *test) {
	least := 0
	noPrefix := func(p string) bool { return strings.Index(p, "*") < max(1, len(p)-1) }
	for i := range c {
		t := &c[i]
		if t.absent || t.address || t.values == nil && t.patterns == nil ||
			slices.ContainsFunc(t.patterns, noPrefix) || slices.ContainsFunc(t.alike.patterns, noPrefix) {
			continue
		}
		most := 0
		for text := range t.all() {
			most = max(most, asks[asked{t.attribute, text}])
		}
		if best == nil || most < least {
			best, least = t, most
		}
	}
	return best
}

// all are the values and patterns that a test asks for.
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
	}
}

func (m *matcher) of(t *test) *attributeMatcher {
	for i := range m.by {
		if m.by[i].attribute == t.attribute {
			return &m.by[i]
		}
	}
	m.by = append(m.by, attributeMatcher{attribute: t.attribute, spelling: t.spelling, values: map[string][]int32{}})
	return &m.by[len(m.by)-1]
}

// order sorts the prefixes, each once, and finds for each the one that it begins with.
func (m *attributeMatcher) order() {
	slices.SortStableFunc(m.prefixes, func(a, b prefix) int { return strings.Compare(a.text, b.text) })
	once := m.prefixes[:0]
	for _, p := range m.prefixes {
		if last := len(once) - 1; last >= 0 && once[last].text == p.text {
			once[last].policies = append(once[last].policies, p.policies...)
		} else {
			once = append(once, p)
		}
	}
	m.prefixes = once
	for i := range m.prefixes {
		at := i - 1
		for at >= 0 && !strings.HasPrefix(m.prefixes[i].text, m.prefixes[at].text) {
			at = m.prefixes[at].shorter
		}
		m.prefixes[i].shorter = at
	}
}

// longest returns the place of the last prefix that does not sort behind a value, or -1. All that the value begins with are that one,
// or one that it begins with: whatever sorts between a beginning of the value and the value begins like it.
func (m *attributeMatcher) longest(value string) int {
	at, _ := slices.BinarySearchFunc(m.prefixes, value, func(p prefix, v string) int {
		if p.text <= v {
			return -1
		}
		return 1
	})
	return at - 1
}

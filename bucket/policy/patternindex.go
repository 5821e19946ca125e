package policy

import (
	"slices"
	"strings"
)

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
	if !strings.Contains(route, "{") {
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

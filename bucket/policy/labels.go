package policy

import (
	"maps"
	"slices"
	"strings"
	"unsafe"
)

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
func (s *Set) ResemblesTier(name string) bool {
	return s.HasTiers() && s.tiers[foldedTier(name)] != "" || len(nearest(name, s.TierLabels())) > 0
}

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

package rules

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A recentSet is a replaced Set, under which a request that may still be repeated had other keys than now.
type recentSet struct {
	set   *Set
	until bucket.Instant
}

const (
	// recentFor is how long a request with an ID may be repeated.
	recentFor = 2 * time.Minute
	// maxRecent bounds the recent sets.
	maxRecent = 8
)

// noteRecent keeps previous if next gives some request other keys. a.mu is held.
func (a *Active) noteRecent(previous, next *Set) {
	if previous == nil || a.Now == nil {
		return
	}
	recent := a.unexpired()
	if previous.hasKeysBeyond(next) || len(previous.rules) > 0 && next.hasKeysBeyond(previous) {
		recent = append(recent[max(len(recent)+1-maxRecent, 0):], recentSet{previous, a.Now()})
	}
	a.recent.Store(&recent)
}

// hasKeysBeyond reports whether some request may have a key under s that it lacks under other.
func (s *Set) hasKeysBeyond(other *Set) bool {
	for name, r := range s.rules {
		if o := other.rules[name]; o == nil || r.hasKeysBeyond(o) {
			return true
		}
	}
	return false
}

func (r *Rule) hasKeysBeyond(other *Rule) bool {
	if !slices.Equal(r.Policy.With, other.Policy.With) {
		return true
	}
	for part := range ShadowInFlight + 1 {
		has := func(of Plans) bool { return of.all()[part] != nil }
		lacks := func(of Plans) bool { return !has(of) }
		if slices.ContainsFunc(r.plans, has) && slices.ContainsFunc(other.plans, lacks) {
			return gainsLimits(other.Policy, r.Policy)
		}
	}
	return false
}

// unexpired returns the recent sets that still matter, in a new slice.
func (a *Active) unexpired() (recent []recentSet) {
	if all := a.recent.Load(); all != nil {
		for _, r := range *all {
			if time.Duration(a.Now()-r.until) <= recentFor {
				recent = append(recent, r)
			}
		}
	}
	return recent
}

// Recent yields the sets of the last recentFor under which some request had other keys than now.
func (a *Active) Recent(yield func(*Set) bool) {
	for _, r := range a.unexpired() {
		if !yield(r.set) {
			return
		}
	}
}

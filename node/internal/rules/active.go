package rules

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// Active holds the current Set. Open breakers are compiled into the Set, so that checks pay nothing
// for breakers while all are closed. All methods are safe for concurrent use.
type Active struct {
	Builder
	set    atomic.Pointer[Set]
	recent atomic.Pointer[[]recentSet]

	mu   sync.Mutex // serializes replacements of set, and guards open
	open []string   // the policies whose breakers are open
}

// Load returns the current Set, or nil before the first Replace.
func (a *Active) Load() *Set { return a.set.Load() }

// Replace compiles policies and makes them the current Set. Checks in flight finish with the
// previous Set. After an error, nothing has changed.
func (a *Active) Replace(policies *policy.Set, version uint64) (*Set, error) {
	set, err := a.Build(policies, version)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	set.openBreakers(a.open)
	a.recordReplaced(a.Load(), set)
	a.recordRecent(a.Load(), set)
	a.set.Store(set)
	a.Counters.dropUnused(set)
	return set, nil
}

// SetOpenBreakers opens the breakers of the named policies and closes all others.
func (a *Active) SetOpenBreakers(names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open = names
	set, err := a.Load().rebuilt()
	if err != nil { // not expected: the same policies were built before
		a.Logger.Error("cannot apply a breaker change: restart this node", "error", err)
		return
	}
	set.openBreakers(names)
	a.set.Store(set)
}

// A recentSet is a replaced Set under which a request that may still be retried had different keys.
type recentSet struct {
	set   *Set
	until bucket.Instant
}

const (
	// recentTTL is how long a request with an ID may be retried.
	recentTTL = 2 * time.Minute
	// maxRecent bounds the recent sets.
	maxRecent = 8
)

// recordRecent keeps previous if next gives some request different keys. The caller holds a.mu.
func (a *Active) recordRecent(previous, next *Set) {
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
		has := func(plans Plans) bool { return plans.all()[part] != nil }
		lacks := func(plans Plans) bool { return !has(plans) }
		if slices.ContainsFunc(r.plans, has) && slices.ContainsFunc(other.plans, lacks) {
			return gainsLimits(other.Policy, r.Policy)
		}
	}
	return false
}

// unexpired returns the recent sets that have not expired, in a new slice.
func (a *Active) unexpired() (recent []recentSet) {
	if all := a.recent.Load(); all != nil {
		for _, r := range *all {
			if time.Duration(a.Now()-r.until) <= recentTTL {
				recent = append(recent, r)
			}
		}
	}
	return recent
}

// Recent yields the Sets, replaced within recentTTL, under which some request had different keys
// than now.
func (a *Active) Recent(yield func(*Set) bool) {
	for _, r := range a.unexpired() {
		if !yield(r.set) {
			return
		}
	}
}

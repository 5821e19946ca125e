package rules

import (
	"sync"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Active holds the Set that is in force. Open breakers are compiled into it, so that checks pay nothing
// for breakers while all are closed. All methods are safe for concurrent use.
type Active struct {
	Builder
	set    atomic.Pointer[Set]
	recent atomic.Pointer[[]recentSet]

	mu   sync.Mutex // held while set is replaced; guards:
	open []string   // the policies whose breakers are open
}

// Load returns the Set in force, or nil before the first Replace.
func (a *Active) Load() *Set { return a.set.Load() }

// Replace puts policies into force. Checks in flight finish with the previous Set. After an error
// nothing has changed.
func (a *Active) Replace(policies *policy.Set, version uint64) (*Set, error) {
	set, err := a.Build(policies, version)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	set.openBreakers(a.open)
	a.noteReplaced(a.Load(), set)
	a.noteRecent(a.Load(), set)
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
		a.Logger.Error("a change of a breaker has no effect at this node: restart it", "error", err)
		return
	}
	set.openBreakers(names)
	a.set.Store(set)
}

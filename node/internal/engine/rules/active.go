package rules

import (
	"sync"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
)

// Active holds the current Set. Open breakers are compiled into the Set, so that checks pay nothing
// for breakers while all are closed. All methods are safe for concurrent use.
type Active struct {
	Builder
	// RemovedKeys has the API keys that earlier Sets have listed.
	RemovedKeys apikeys.Removed
	set         atomic.Pointer[Set]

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
	if previous := a.Load(); previous != nil {
		set.APIKeys = previous.APIKeys.After(previous.Policies, policies)
		if a.TimeOfDay != nil {
			a.RemovedKeys.Record(previous.Policies, policies, a.TimeOfDay())
		}
	}
	a.recordReplaced(a.Load(), set)
	a.recordFormer(a.Load(), set)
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

package clientlease

import (
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// slotsPerKey bounds the slots of one caller for one key, and slotsPerCaller those for all keys.
	slotsPerKey, slotsPerCaller = 256, 4096
	// maxSlots bounds the slots of all callers.
	maxSlots = 1 << 16
	// slotLife is how long a slot is kept without use: longer than a lease lives.
	slotLife = 3 * time.Second
)

// slots bounds the clients that hold leases through this node, because each gets a share of its key
// and costs the owner memory. A client without a slot sends each check to a node, so it is not
// denied for lack of one.
//
// The zero value is ready for use, and safe for concurrent use.
type slots struct {
	mu       sync.Mutex
	used     map[slot]time.Duration
	byKey    map[callerKey]int
	byCaller map[string]int
	swept    time.Duration
}

type callerKey struct {
	caller string
	key    bucket.ID
}

type slot struct {
	callerKey
	holder uint64
}

// take gives a holder a slot at now, or renews the one it has. It reports false if none is free.
func (s *slots) take(now time.Duration, caller string, key bucket.ID, holder uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used == nil || now-s.swept >= slotLife {
		s.sweep(now)
	}
	at := slot{callerKey{caller, key}, holder}
	if _, has := s.used[at]; !has {
		if len(s.used) >= maxSlots || s.byCaller[caller] >= slotsPerCaller || s.byKey[at.callerKey] >= slotsPerKey {
			return false
		}
		s.count(at)
	}
	s.used[at] = now
	return true
}

func (s *slots) count(at slot) {
	s.byKey[at.callerKey]++
	s.byCaller[at.caller]++
}

// sweep frees unused slots. It makes new maps, because maps do not shrink.
func (s *slots) sweep(now time.Duration) {
	old := s.used
	s.used = map[slot]time.Duration{}
	s.byKey = map[callerKey]int{}
	s.byCaller = map[string]int{}
	s.swept = now
	for at, used := range old {
		if now-used < slotLife {
			s.used[at] = used
			s.count(at)
		}
	}
}

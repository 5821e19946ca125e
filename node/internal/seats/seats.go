package seats

import (
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// PerKey bounds the seats of one caller for one key, and PerCaller those for all keys.
	PerKey, PerCaller = 256, 4096
	// most bounds the seats of all callers.
	most = 1 << 16
	// keep is how long a seat is kept without use: longer than a lease lives.
	keep = 3 * time.Second
)

// Seats are the holders that were heard of lately. The zero value is ready for use, and safe for concurrent use.
type Seats struct {
	mu       sync.Mutex
	used     map[seat]time.Duration
	byKey    map[callerKey]int
	byCaller map[string]int
	swept    time.Duration
}

type callerKey struct {
	caller string
	key    bucket.ID
}

type seat struct {
	callerKey
	holder uint64
}

// Take gives a holder a seat at now, or lets it keep the one it has. It is false if there is none.
func (s *Seats) Take(now time.Duration, caller string, key bucket.ID, holder uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used == nil || now-s.swept >= keep {
		s.sweep(now)
	}
	at := seat{callerKey{caller, key}, holder}
	if _, has := s.used[at]; !has {
		if len(s.used) >= most || s.byCaller[caller] >= PerCaller || s.byKey[at.callerKey] >= PerKey {
			return false
		}
		s.count(at)
	}
	s.used[at] = now
	return true
}

func (s *Seats) count(at seat) {
	s.byKey[at.callerKey]++
	s.byCaller[at.caller]++
}

// sweep frees unused seats. It makes new maps, because maps do not shrink.
func (s *Seats) sweep(now time.Duration) {
	old := s.used
	s.used, s.byKey, s.byCaller, s.swept = map[seat]time.Duration{}, map[callerKey]int{}, map[string]int{}, now
	for at, used := range old {
		if now-used < keep {
			s.used[at] = used
			s.count(at)
		}
	}
}

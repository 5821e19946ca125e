package denials

import (
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Watched says which limits of a key were beyond their half at the last look. A key has the place of another one that hashes alike. The zero value is
// ready for use.
type Watched struct {
	// slots have 32 bits of the key, 16 of the time of the last look in lookEvery, and one for each limit.
	slots [1 << 14]atomic.Uint64
}

const lookEvery = 5 * time.Second

func (w *Watched) slot(key bucket.ID) *atomic.Uint64 { return &w.slots[key.Lo%uint64(len(w.slots))] }

func stamp(key bucket.ID, now time.Duration) uint64 {
	return key.Hi>>32<<32 | uint64(uint16(now/lookEvery))<<16
}

// Beyond returns those limits, as bits.
func (w *Watched) Beyond(key bucket.ID) uint16 {
	if s := w.slot(key).Load(); s>>32 == key.Hi>>32 {
		return uint16(s)
	}
	return 0
}

// IsDue says whether it is time for another look at a key.
func (w *Watched) IsDue(key bucket.ID, now time.Duration) bool {
	return w.slot(key).Load()>>16 != stamp(key, now)>>16
}

// Looked notes what a look has found.
func (w *Watched) Looked(key bucket.ID, now time.Duration, beyond uint16) {
	w.slot(key).Store(stamp(key, now) | uint64(beyond))
}

package denials

import (
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Watched caches which limits of a key were more than half used when the key was last sampled. It
// is direct-mapped, so colliding keys evict each other. The zero value is ready for use.
type Watched struct {
	// Each slot packs 32 bits of the key's ID, 16 bits of the sample time in units of
	// sampleInterval, and one bit per limit.
	slots [1 << 14]atomic.Uint64
}

const sampleInterval = 5 * time.Second

func (w *Watched) slot(key bucket.ID) *atomic.Uint64 { return &w.slots[key.Lo%uint64(len(w.slots))] }

func stamp(key bucket.ID, now time.Duration) uint64 {
	return key.Hi>>32<<32 | uint64(uint16(now/sampleInterval))<<16
}

// Beyond returns the bit set of the key's limits that were more than half used.
func (w *Watched) Beyond(key bucket.ID) uint16 {
	if s := w.slot(key).Load(); s>>32 == key.Hi>>32 {
		return uint16(s)
	}
	return 0
}

// IsDue reports whether the key should be sampled again.
func (w *Watched) IsDue(key bucket.ID, now time.Duration) bool {
	return w.slot(key).Load()>>16 != stamp(key, now)>>16
}

// RecordSample records the result of sampling a key.
func (w *Watched) RecordSample(key bucket.ID, now time.Duration, beyond uint16) {
	w.slot(key).Store(stamp(key, now) | uint64(beyond))
}

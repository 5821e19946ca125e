package tickets

import (
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Calm knows keys that had plenty left within the last second. Their requests need no turn, so leases decide them as ever. A key has the place of
// another one that hashes alike. The zero value is ready for use.
type Calm struct {
	slots [1 << 12]atomic.Uint64
}

const calmStep = 500 * time.Millisecond

func (c *Calm) slot(id bucket.ID) *atomic.Uint64 { return &c.slots[id.Lo%uint64(len(c.slots))] }

func calmStamp(id bucket.ID, now time.Duration) uint64 { return id.Hi + uint64(now/calmStep) }

// IsCalm says whether a key is one of them.
func (c *Calm) IsCalm(id bucket.ID, now time.Duration) bool {
	return calmStamp(id, now)-c.slot(id).Load() <= 1
}

// SetCalm notes what the latest decision has shown of a key.
func (c *Calm) SetCalm(id bucket.ID, now time.Duration, calm bool) {
	if stamp := calmStamp(id, now); calm && c.slot(id).Load() != stamp {
		c.slot(id).Store(stamp)
	} else if !calm && c.IsCalm(id, now) {
		c.slot(id).Store(0)
	}
}

package distinct

import (
	"math"
	"sync/atomic"
)

// An entry has these bits, from the lowest: shared, the index of its slot, and the rest of a hash. An
// empty slot is 0.
const (
	slots  = 128
	shared = 1 // the slot has seen different hashes
	// maxCounted is the number of hashes up to which counting slots is more accurate than estimating.
	maxCounted = 64
)

// A Counter counts different hashes. The zero value is empty. It is safe for concurrent use.
type Counter struct{ slots [slots]atomic.Uint32 }

// Add counts a hash.
func (c *Counter) Add(hash uint64) {
	entry := uint32(hash) &^ shared
	if c.slots[entry>>1%slots].Load() != entry {
		c.put(entry)
	}
}

func (c *Counter) put(entry uint32) {
	slot := &c.slots[entry>>1%slots]
	for {
		old := slot.Load()
		next := entry
		if old != 0 && old != entry {
			next = max(old, entry) | shared
		}
		if next == old || slot.CompareAndSwap(old, next) {
			return
		}
	}
}

// A Sketch is the state of a Counter. Its values are sent between nodes.
type Sketch []uint32

// Merge adds the hashes that another Counter has seen.
func (c *Counter) Merge(s Sketch) {
	for _, entry := range s {
		c.put(entry)
	}
}

// Sketch returns the state of c, which may be nil.
func (c *Counter) Sketch() Sketch { return c.collect((*atomic.Uint32).Load) }

// Drain is like Sketch, and empties c.
func (c *Counter) Drain() Sketch {
	return c.collect(func(slot *atomic.Uint32) uint32 { return slot.Swap(0) })
}

func (c *Counter) collect(read func(*atomic.Uint32) uint32) (s Sketch) {
	if c == nil {
		return nil
	}
	for i := range c.slots {
		if entry := read(&c.slots[i]); entry != 0 {
			s = append(s, entry)
		}
	}
	return s
}

// Count estimates the number of different hashes.
func (s Sketch) Count() uint64 {
	var atLeast uint64
	// The gap above the largest of a slot's n hashes is exponentially distributed, with the mean 1/n.
	gaps := float64(slots)
	for _, entry := range s {
		atLeast += uint64(1 + entry&shared)
		gaps -= (float64(entry>>8) + 0.5) / (1 << 24)
	}
	if atLeast <= maxCounted {
		return atLeast
	}
	return max(atLeast, uint64(math.Round(slots*float64(len(s))/gaps)))
}

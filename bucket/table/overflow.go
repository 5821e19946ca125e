package table

import (
	"math"

	"github.com/drossel-dev/drossel/bucket"
)

// The memory bound limits what a table admits. State that was admitted elsewhere or earlier may
// exceed it, because dropping that state would reset its usage.

// overflow is how far the operation that holds a partition's lock may exceed the memory bound.
type overflow uint8

const (
	withinBound overflow = iota
	upToCeiling          // for state that expires within bucket.DurableWindow
	unbounded            // for durable usage, overrides and open reservations
	overdraft            // like unbounded, for usage that a fallback admitted
)

// Ceiling returns twice the memory bound, which is enough for the partitions of two full tables.
// Above it, Load omits groups without a durable limit.
func (t *Table) Ceiling() int64 { return 2 * min(t.maxBytes, math.MaxInt64/2) }

// bound returns the memory bound for the operation that holds the lock of p.
func (t *Table) bound(p *partition) int64 {
	switch p.overflow {
	case upToCeiling:
		return t.Ceiling()
	case unbounded, overdraft:
		return math.MaxInt64
	}
	return t.maxBytes
}

// growth returns by how much a slab or a log grows. An overdraft takes small steps, because it adds
// few keys to a table that is full.
func (o overflow) growth(size int) int {
	if o == overdraft {
		return size / 16
	}
	return size / 2
}

// lockWith locks p for an operation that may exceed the memory bound. Release it with unlock.
func (p *partition) lockWith(o overflow) {
	p.mu.Lock()
	p.overflow = o
}

func (p *partition) unlock() {
	p.overflow = withinBound
	p.mu.Unlock()
}

// Load is like Import, but exceeds the bounds on memory and on distinct limits rather than lose
// state. Durable groups, overrides and open reservations are always stored, and other groups up to
// the Ceiling. While the table is above its bound, it does not grow for new keys.
func (t *Table) Load(part int, blob []byte, now bucket.Instant) error {
	return t.readBlob(part, blob, importer{now: now, most: unbounded})
}

package table

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// Counts reports whether a key has any usage at now. The error is ErrClosed.
func (t *Table) Counts(part int, id bucket.ID, now bucket.Instant) (counts bool, err error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := t.enter(p, now); err != nil {
		return false, err
	}
	p.eachSlotOf(id, func(slot []uint64) { counts = counts || t.hasUsage(p, slot, now) })
	return counts, nil
}

// Forget resets a key to the state of a new key, and reports whether it had any usage. The error is
// ErrClosed.
//
// Outstanding tokens may still be spent, so they continue to count, and leases are recalled. The
// slot stays until the first sweep after Changed, so that the reset is replicated.
func (t *Table) Forget(part int, id bucket.ID, now bucket.Instant) (counted bool, err error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := t.enter(p, now); err != nil {
		return false, err
	}
	p.eachSlotOf(id, func(slot []uint64) {
		counted = t.hasUsage(p, slot, now) || counted
		t.resetSlot(p, slot, now)
	})
	return counted, nil
}

func (t *Table) hasUsage(p *partition, slot []uint64, now bucket.Instant) bool {
	g := t.groupOf(slot)
	t.refill(p, slot, g, now)
	if p.outstanding(slot) > 0 || t.usesInactive(p, slot, now) && !p.inactiveOf(slot).OnlyMarks() {
		return true
	}
	var buf [MaxStates]bucket.State
	s := t.loadGroup(p, slot, g, &buf)
	return !t.isUnused(p, g, &s, now)
}

// resetSlot clears the usage of a slot, except for outstanding tokens.
func (t *Table) resetSlot(p *partition, slot []uint64, now bucket.Instant) {
	g := t.groupOf(slot)
	t.dropHistory(p, slot)
	t.dropInactive(p, slot)
	t.recallLeases(p, slot, now)
	var buf, nextBuf [MaxStates]bucket.State
	before := t.loadGroup(p, slot, g, &buf)
	none := slices.Repeat([]int{-1}, len(g.limits))
	after := before.Rearranged(none, g.limits, nextBuf[:], now)
	p.initAdded(&after, g, none, p.outstanding(slot), now)
	p.capOutstanding(slot, &after, nil)
	storeStates(slot, after.States)
	p.touch(slot)
}

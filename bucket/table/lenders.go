package table

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// extras holds the parts of a partition that few groups need.
type extras struct {
	protected []bucket.ID // the latest keys passed to Protect

	lenders         []lenderEntry        // indexed by lenderIndex
	burned, recalls int64                // totals of lenders that were removed
	histories       map[slotKey]*history // for slots that have historyFlag
	bookings        *bookings            // nil until needed
}

// A lenderEntry is a lender and the slot that it belongs to. The zero value is a free entry.
type lenderEntry struct {
	*lease.Lender
	id     bucket.ID
	states int
}

// makeHot gives a group a lender, and reports whether it did. It fails if the limits cannot be
// leased or the table has maxHot lenders.
func (t *Table) makeHot(p *partition, slot []uint64, g *Group, now bucket.Instant) bool {
	if !bucket.Lends(g.limits) {
		return false
	}
	if t.hotCount.Add(1) > maxHot {
		t.hotCount.Add(-1)
		return false
	}
	l := lease.NewLender(g.limits, t.leaseIDs(p), now)
	if held := p.holds[keyOfSlot(slot)]; held != nil {
		held.Last = l.Last
		l.Ledger = *held
		delete(p.holds, keyOfSlot(slot))
	} else if p.loss.reserved {
		l.Reserve(g.reserve, p.loss.reserveEnd())
	}
	p.attachLender(slot, g, l)
	return true
}

// leaseIDs returns the start of a new range of 2^32 lease IDs. Each lender has its own range, so no
// ID is reused when a group becomes hot again.
func (t *Table) leaseIDs(p *partition) lease.ID {
	return lease.ID{Epoch: p.epoch, Number: t.lendersCreated.Add(1) << 32}
}

// attachLender marks a slot as hot, with l as its lender.
func (p *partition) attachLender(slot []uint64, g *Group, l *lease.Lender) {
	if p.extras == nil {
		p.extras = new(extras)
	}
	at := slices.IndexFunc(p.extras.lenders, func(s lenderEntry) bool { return s.Lender == nil })
	if at < 0 {
		at = len(p.extras.lenders)
		p.extras.lenders = append(p.extras.lenders, lenderEntry{})
	}
	p.extras.lenders[at] = lenderEntry{l, idOfSlot(slot), len(g.limits)}
	slot[metaWord] = slot[metaWord]&(changedFlag|historyFlag|limitsMask) | hotFlag | uint64(at)<<countShift
}

// detachLender removes the lender of a hot slot.
func (t *Table) detachLender(p *partition, slot []uint64) {
	s := &p.extras.lenders[lenderIndex(slot[metaWord])]
	p.extras.burned += s.Burned()
	p.extras.recalls += s.Recalls()
	*s = lenderEntry{}
	slot[metaWord] &= changedFlag | historyFlag | limitsMask
	t.hotCount.Add(-1)
}

// coolIfIdle removes a group's lender if it has no outstanding tokens and little demand.
func (t *Table) coolIfIdle(p *partition, slot []uint64, g *Group, now bucket.Instant) {
	t.refill(p, slot, g, now)
	var buf [MaxStates]bucket.State
	h := t.loadHot(p, slot, g, &buf)
	h.lender.ReturnUnused(&h.Group, now)
	p.storeHot(slot, &h)
	if p.extras.lenders[lenderIndex(slot[metaWord])].Cold(now) {
		t.detachLender(p, slot)
	}
}

// eachHot calls do with the slot and limits of every hot group of a partition.
func (t *Table) eachHot(p *partition, do func(slot []uint64, g *Group)) {
	if p.extras == nil {
		return
	}
	for _, s := range p.extras.lenders {
		if s.Lender != nil {
			slot := p.slab(s.states).find(s.id)
			do(slot, t.groupOf(slot))
		}
	}
}

// Cool removes the lenders of a partition that have no outstanding tokens and little demand, so
// that other groups can become hot. It also commits expired holds.
func (t *Table) Cool(part int, now bucket.Instant) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	t.eachHot(p, func(slot []uint64, g *Group) { t.coolIfIdle(p, slot, g, now) })
	for h := range p.holds {
		slot := p.slab(h.states).find(h.id)
		t.refill(p, slot, t.groupOf(slot), now)
	}
}

// lenderIndex returns the index in extras.lenders that the meta word of a hot slot holds.
func lenderIndex(meta uint64) int { return int(meta >> countShift & lenderMask) }

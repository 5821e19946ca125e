package table

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// ownerLoss records when a partition was taken over from a failed owner. The zero value means
// never.
type ownerLoss struct {
	at    bucket.Instant
	known bool // at is valid
	// reserved is set while the lost owner may still have unknown leases. Limits that start empty
	// then treat Group.reserve tokens as outstanding.
	reserved bool
}

// reserveEnd returns the time by which every lease of the lost owner has expired.
func (o *ownerLoss) reserveEnd() bucket.Instant { return o.at + bucket.Instant(lease.OwnerTTL) }

func startsEmpty(l *bucket.Limit) bool { return l.OwnerLoss == bucket.LossEmpty }

// start initializes s to the states of a new key. After a takeover it is unknown whether the key
// was used before, so limits that start empty get only the refill since the takeover.
func (o *ownerLoss) start(s *bucket.Group, g *Group, now bucket.Instant) {
	if !o.known || !g.startsEmpty {
		s.Start(now)
		return
	}
	s.Start(o.at)
	for i := range s.Limits {
		if startsEmpty(&s.Limits[i]) {
			s.Exhaust(i, o.at)
		}
	}
	o.refill(s, g, now)
	s.Refill(now, 0)
}

// refill advances the limits that start empty to now, or to the end of the reserve if that is
// earlier, with the reserve counted as outstanding. Other limits have no reserve.
func (o *ownerLoss) refill(s *bucket.Group, g *Group, now bucket.Instant) {
	for i := range s.Limits {
		if startsEmpty(&s.Limits[i]) {
			s.RefillOne(i, min(now, o.reserveEnd()), g.reserve)
		}
	}
}

// covers reports whether a slot has not been used since the reserve ended. The lost owner may then have
// known newer limits for it.
func (o *ownerLoss) covers(slot []uint64) bool {
	return o.known && load(slot, 0).Last <= o.reserveEnd()
}

// reapplyLoss lowers a slot that has just switched to g to the level of a new key. The takeover
// emptied it only by its former capacity, and the lost owner may have admitted the difference.
func (t *Table) reapplyLoss(p *partition, slot []uint64, g *Group, now bucket.Instant) {
	var buf, freshBuf [MaxStates]bucket.State
	fresh := t.initialStates(p, g, &freshBuf, now)
	defer fresh.Drop()
	s := t.loadGroup(p, slot, g, &buf)
	for i := range g.limits {
		if startsEmpty(&g.limits[i]) {
			s.LowerTo(i, &fresh, now)
		}
	}
	storeStates(slot, s.States)
}

// endReserve releases the reserve once it is due. It first advances every group to the end of the
// reserve. Otherwise a group would later refill to its full burst for a period in which unknown
// leases could still be spent. Groups with a ledger track the reserve there. Until endReserve runs,
// refill applies the reserve regardless of the time.
func (t *Table) endReserve(p *partition, now bucket.Instant) {
	if !p.loss.reserved || now < p.loss.reserveEnd() {
		return
	}
	p.eachSlot(func(slot []uint64) {
		if g := t.groupOf(slot); g.reserve > 0 && slot[metaWord]&(hotFlag|heldFlag) == 0 {
			var buf [MaxStates]bucket.State
			s := t.loadGroup(p, slot, g, &buf)
			p.loss.refill(&s, g, now)
			storeStates(slot, s.States)
		}
	})
	p.loss.reserved = false
	p.updateReady()
}

// TakenOver applies each limit's OwnerLoss rule to a partition, which holds the newest available
// replica and is about to be opened. With bucket.LossReplica a bucket is unchanged. With LossFull
// it is refilled, except for outstanding tokens. With LossEmpty it is emptied, and for lease.OwnerTTL
// the most that an owner can lease counts as outstanding, because the replica may not know of all
// leases.
//
// The partition remembers the takeover until Clear or Move, and Export includes it. With LossEmpty,
// a key that is first seen later starts with only the refill since the takeover.
func (t *Table) TakenOver(part int, now bucket.Instant) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	newLoss := ownerLoss{at: now, known: true, reserved: true}
	p.eachSlot(func(slot []uint64) {
		g := t.groupOf(slot)
		t.refill(p, slot, g, now)
		out := p.outstanding(slot)
		if slot[metaWord]&(hotFlag|heldFlag) != 0 {
			p.ledger(slot).Reserve(g.reserve, newLoss.reserveEnd())
		}
		var buf [MaxStates]bucket.State
		s := t.loadGroup(p, slot, g, &buf)
		if out == 0 { // otherwise the ledger has already refilled it
			s.Refill(now, 0)
		}
		for i := range g.limits {
			switch g.limits[i].OwnerLoss { // Exhaust leaves a debt unchanged
			case bucket.LossFull:
				s.Renew(i, now, out)
			case bucket.LossEmpty:
				s.Exhaust(i, now)
			}
		}
		storeStates(slot, s.States)
		p.touch(slot)
	})
	p.bookings().assumeRenewals(now)
	p.loss = newLoss
	p.updateReady()
}

// importLoss records a takeover that a blob reports. The latest takeover wins, because it admits
// the least.
func (p *partition) importLoss(at, now bucket.Instant) {
	if p.loss.known && at <= p.loss.at {
		return
	}
	p.loss = ownerLoss{at: at, known: true, reserved: now < at+bucket.Instant(lease.OwnerTTL)}
	p.updateReady()
}

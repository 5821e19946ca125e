package table

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// A hold or a booking ends the draining of a lowered bucket at once, because the next request must
// see that. If another key then denies the request, the bucket was not charged, and drains again.

// An attempt is a snapshot of a draining slot from before a hold or a booking.
type attempt struct {
	id     bucket.ID
	name   lease.HoldID // for a booking, only Number is set
	before bucket.Group
}

// maxAttempts bounds the attempts of a partition. They matter for only one round trip, so the
// oldest are evicted. Their buckets keep the lower rate, which only admits less.
const maxAttempts = 8

// noteAttempt takes a snapshot of a slot if it is draining. Call it before a charge against g that
// may be undone.
func (t *Table) noteAttempt(p *partition, slot []uint64, g *Group, now bucket.Instant, name lease.HoldID) {
	cur := t.groupOf(slot)
	target := cur.drainsInto(g)
	if target == nil {
		return
	}
	t.refill(p, slot, cur, now)
	var buf [MaxStates]bucket.State
	s := t.loadGroup(p, slot, cur, &buf)
	if p.outstanding(slot) > 0 || s.Charging(target.limits, now, 1, nil) == nil {
		return
	}
	before := bucket.Group{Limits: cur.limits, States: slices.Clone(s.States)}
	for i := range before.Limits {
		if before.Limits[i].Algorithm <= bucket.Pacer {
			before.RefillOne(i, now, 0)
		}
	}
	if p.attempts == nil {
		p.attempts = new([]attempt)
	}
	if len(*p.attempts) == maxAttempts {
		*p.attempts = slices.Delete(*p.attempts, 0, 1)
	}
	*p.attempts = append(*p.attempts, attempt{idOfSlot(slot), name, before})
}

// noteBooking is noteAttempt for a booking. Like the charge that follows, it applies the limits of
// g.
func (t *Table) noteBooking(p *partition, id bucket.ID, g *Group, now bucket.Instant, try uint64) {
	if _, slot := p.locate(id, g); slot == nil || unpack(slot[metaWord]) == g.index {
		return
	}
	t.applyLimits(p, id, g, now)
	if _, slot := p.locate(id, g); slot != nil {
		t.noteAttempt(p, slot, g, now, lease.HoldID{Number: try})
	}
}

// undoAttempt resumes the draining that an attempt ended. The attempt's cost must already be
// refunded.
func (t *Table) undoAttempt(p *partition, id bucket.ID, now bucket.Instant, name lease.HoldID) {
	if p.attempts == nil {
		return
	}
	i := slices.IndexFunc(*p.attempts, func(a attempt) bool { return a.id == id && a.name == name })
	if i < 0 {
		return
	}
	before := (*p.attempts)[i].before
	*p.attempts = slices.Delete(*p.attempts, i, i+1)
	var slot []uint64
	if s := p.slab(len(before.Limits)); s != nil {
		slot = s.find(id)
	}
	if slot == nil || p.outstanding(slot) > 0 || p.loss.reserved {
		return
	}
	cur := t.groupOf(slot)
	var buf [MaxStates]bucket.State
	s := t.loadGroup(p, slot, cur, &buf)
	limits := s.ResumeDraining(&before, now)
	if limits == nil {
		return
	}
	next := t.limits.derive(cur, limits)
	defer next.Release()
	t.adopt(p, slot, cur, next, now) // also updates the lender, if any
	for i := range limits {
		if limits[i] != cur.limits[i] {
			store(slot, i, s.States[i])
		}
	}
}

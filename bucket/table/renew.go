package table

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// RenewSlot keeps the concurrency slot of a request that has begun for booking.CallQuiet from now. It
// reports whether the partition is open and has such a slot.
//
// The renewal is not replicated, so the slots of a replica look expired. Close and TakenOver make up
// for that.
func (t *Table) RenewSlot(part int, number uint64, now bucket.Instant) bool {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	bs := p.bookings()
	if bs == nil || t.enter(p, now) != nil {
		return false
	}
	b := bs.find(number, now)
	if b == nil || !b.isRenewable() {
		return false
	}
	b.keepFor(booking.CallQuiet, now)
	return true
}

func (b *reservation) isRenewable() bool { return b.inFlight && b.state == booking.Begun }

func (b *reservation) keepFor(life time.Duration, now bucket.Instant) {
	b.expires = max(b.expires, now+bucket.Instant(life))
	b.validUntil = max(b.validUntil, b.expires)
}

// markRenewals marks the slots as changed, so that the last round of a handoff carries their current
// expiry. bs may be nil.
func (bs *bookings) markRenewals() {
	if bs == nil || len(bs.inFlight) == 0 {
		return
	}
	for number, b := range bs.open {
		if b.isRenewable() {
			bs.markChanged(number)
		}
	}
}

// assumeRenewals keeps the slots of a replica as if its owner had just renewed them. That denies no
// request, because no slot is granted for longer than that after a takeover. bs may be nil.
func (bs *bookings) assumeRenewals(now bucket.Instant) {
	if bs == nil || len(bs.inFlight) == 0 {
		return
	}
	for _, b := range bs.open {
		if b.isRenewable() {
			b.keepFor(booking.CallLife, now)
		}
	}
}

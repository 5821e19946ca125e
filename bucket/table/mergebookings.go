package table

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// A Diff leaves out the usage that reaches the new owner in another way. In this file, before and after may be nil.

// addBooked adds the booked amounts of b, times sign. b may be nil.
func (s usageSums) addBooked(b *reservation, sign int64) {
	if b != nil {
		s.add(b.id, b.group.limits, b.costsIn(b.group), sign)
	}
}

// isAbandoned reports whether a reservation stays charged, and can no longer be settled.
func (b *reservation) isAbandoned(now bucket.Instant) bool {
	return !b.autoRefunds() && b.validUntil <= now
}

// omitReservations subtracts repeats, and open reservations, which the new owner charges in full when they
// are replayed or settled. isFinal reports those that never will be.
func (s usageSums) omitReservations(before, after *bookings, repeats map[uint64]Repeat, isFinal func(*reservation) bool) {
	if after != nil {
		for number, b := range after.open {
			if after.includes(number) { // a merge has added its settlement
				continue
			}
			if _, repeated := repeats[number]; repeated || !isFinal(b) {
				s.addBooked(b, -1)
				if !before.includes(number) {
					s.addBooked(before.lookup(number), 1)
				}
			}
		}
	}
	for number, r := range repeats {
		switch {
		case after.includes(number) && !before.includes(number):
			s.add(r.ID, r.Limits, r.Costs, -1)
		case before.includes(number) && !after.includes(number) && after.lookup(number) != nil: // after is older
			s.add(r.ID, r.Limits, r.Costs, 1)
		}
	}
}

// omitEnded cancels the refunds of reservations that are open only in before, if the new owner makes them
// itself or must not make them. isOmitted reports that for those that have not expired.
func (s usageSums) omitEnded(
	before, after *bookings, isOmitted func(number uint64, b *reservation) bool, now bucket.Instant,
) {
	if before == nil {
		return
	}
	for number, b := range before.open {
		isGone := after.lookup(number) == nil
		switch {
		case before.includes(number): // a merge has refunded it
		case isGone && b.autoRefunds() && b.expires <= now:
			s.addBooked(b, 1)
		case (isGone || after.includes(number)) && isOmitted(number, b):
			s.addBooked(b, 1)
		}
	}
}

// endsElsewhere reports whether a merge must not refund b, although after does not have it as open.
func (m *mergeTarget) endsElsewhere(number uint64, b *reservation, after *bookings, now bucket.Instant) bool {
	// These stay charged when they end.
	if b.isCheck || b.validUntil <= now {
		return false
	}
	// after is older than the reservation, or has let it expire a moment earlier.
	if !after.includes(number) && !slices.ContainsFunc(b.tries, after.includes) {
		return true
	}
	p := m.part
	p.mu.Lock()
	defer p.mu.Unlock()
	// The partition has never charged it, or has refunded it already.
	return p.bookings().lookup(number) == nil || p.bookings().includes(number)
}

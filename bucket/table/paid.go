package table

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// A node may pay for a reservation with leased tokens. If the reservation lasts long, the node
// transfers it to the owner. The tokens left the bucket when they were leased, so the transfer
// consumes nothing. The node retries until it gets an answer, so the owner remembers each transfer.

// paidMark returns the number under which the transfer of a reservation is remembered.
func paidMark(number uint64) uint64 { return ^number }

// adoptPaid records a lease-backed reservation. It returns false if the reservation was already
// booked here by other means, so that the leased tokens are not needed.
func (bs *bookings) adoptPaid(id bucket.ID, g *Group, now bucket.Instant, r *booking.Request) (ok bool, err error) {
	switch {
	case bs.isDone(paidMark(r.Number), now):
		return true, nil
	case bs.find(r.Number, now) != nil || bs.isDone(r.Number, now):
		return false, nil
	case !bs.hasRoomFor(id):
		return false, bs.table.refuse(now)
	}
	b := &reservation{id: id, taken: now - bucket.Instant(r.PaidAgo)}
	bs.noteInactive(b, g)
	bs.add(r.Number, b)
	b.extend(r, now)
	if cost := slices.Max(r.Paid); cost == slices.Min(r.Paid) {
		b.bookAtLeast(g, cost, nil)
	} else {
		b.bookAtLeast(g, cost, r.Paid)
	}
	bs.schedule(b)
	bs.markChanged(r.Number)
	bs.remember(paidMark(r.Number), now+bucket.Instant(r.Valid))
	return true, nil
}

// applyPaid handles the transfer in an update of a lease-backed reservation. more reports whether
// the update must then also be applied like any other.
func (bs *bookings) applyPaid(
	id bucket.ID, g *Group, now bucket.Instant, r *booking.Request,
) (a Booked, more bool, err error) {
	ok, err := bs.adoptPaid(id, g, now, r)
	if err != nil {
		return a, false, err
	}
	if b := bs.find(r.Number, now); ok && b != nil && r.Verb == booking.Ask { // it may have begun since the transfer
		b.extend(r, now)
		bs.schedule(b)
		bs.markChanged(r.Number)
	}
	a.Decision, a.Which = bs.table.look(bs.part, id, g, now, 0, nil)
	a.Decision.Allowed, a.Gone = ok, !ok
	other := r.Verb == booking.Ask && !r.Granted || bs.isDone(r.Number, now) // nothing is left to apply
	return a, ok && !other, nil
}

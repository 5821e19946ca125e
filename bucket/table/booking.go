package table

import (
	"cmp"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// Booked is the result of Book.
type Booked struct {
	Decision bucket.Decision
	Which    int // index of the limit that Decision describes
	// Gone reports that nothing was done, because the reservation was already settled or this
	// attempt was dropped.
	Gone bool
	// Aliased reports that nothing was done, because the request is known by its alias.
	Aliased bool
	// Has is what a repeated reservation has already booked of each limit. If Aliased is set, it lists
	// all of them as other limits.
	Has booking.Amounts
	// Offer and Deny are the lease offer and the deny lease for the requesting node.
	Offer bool
	Deny  lease.Deny
}

// Book applies the reservation update r to a key at now. The amount is cost for every limit of g,
// unless perLimit gives one for each. The error is ErrClosed, ErrFull or an *OtherLimits.
func (t *Table) Book(
	part int, id bucket.ID, g *Group, now bucket.Instant, r *booking.Request, cost int64, perLimit ...int64,
) (a Booked, err error) {
	return t.BookFor(part, id, g, now, Asker{}, r, cost, perLimit...)
}

// BookFor is like Book for an update from another node.
func (t *Table) BookFor(
	part int, id bucket.ID, g *Group, now bucket.Instant, who Asker, r *booking.Request, cost int64, perLimit ...int64,
) (a Booked, err error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := t.enter(p, now); err != nil {
		return a, err
	}
	bs := t.ensureBookings(p)
	if bs.isAliased(r, now) {
		if b := bs.find(r.Alias, now); b != nil && !r.Granted {
			a.Has = b.amounts(&Group{})
		}
		a.Gone, a.Aliased = r.Granted, !r.Granted // nobody waits for a granted request
		return a, nil
	}
	if r.IsCheck() && !r.Granted && !bs.hasRoomForID() && !bs.knows(r.Number, now) {
		return a, cmp.Or(p.checkOverride(id, g), ErrFull)
	}
	if r.Verb != booking.Drop && !r.InFlight && bs.wasMerged(id, g, r.Number, now) {
		cost, perLimit = g.unmerged(bs.find(r.Number, now), cost, perLimit)
		if r.Verb == booking.Ask && r.Paid == nil {
			return bs.reserveMerged(id, g, now, *r, cost, perLimit)
		}
	}
	if r.Paid != nil {
		if a, more, err := bs.applyPaid(id, g, now, r); err != nil || !more {
			return a, err
		}
	}
	switch r.Verb {
	case booking.Ask:
		return bs.reserve(id, g, now, who, r, cost, perLimit)
	case booking.Settle:
		if err := bs.settle(id, g, now, r, cost, perLimit, &a); err != nil {
			return a, err
		}
		if int(r.Keep) == 1<<len(g.limits)-1 { // g may stand for limits that no longer exist
			a.Decision.Allowed = true
			return a, nil
		}
	default:
		bs.drop(now, r)
		t.undoAttempt(p, id, now, lease.HoldID{Number: r.Try})
	}
	a.Decision, a.Which = t.look(p, id, g, now, 1, nil)
	return a, nil
}

// IsBooked reports whether a reservation is open, or is remembered as settled.
func (t *Table) IsBooked(part int, number uint64, now bucket.Instant) bool {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.enter(p, now) != nil {
		return false
	}
	bs := p.bookings()
	return bs != nil && bs.knows(number, now)
}

// reserve handles booking.Ask: it raises the reservation to at least cost, in all limits or in
// none.
func (bs *bookings) reserve(
	id bucket.ID, g *Group, now bucket.Instant, who Asker, r *booking.Request, cost int64, perLimit []int64,
) (a Booked, err error) {
	t, p := bs.table, bs.part
	b, done := bs.find(r.Number, now), bs.isDone(r.Number, now)
	quiet := r.InFlight && p.loss.known && now < p.loss.at+bucket.Instant(booking.CallQuiet)
	asID := bs.fitsAsID(r)
	granted := r.Granted && (quiet || !r.InFlight)
	switch {
	case done && r.State == booking.Settled: // it was admitted before
		if !r.Granted { // a replay carries the limits of its original time
			t.applyLimits(p, id, g, now)
		}
		a.Decision, a.Which = t.look(p, id, g, now, 0, nil)
		return a, nil
	case done, bs.isDone(r.Try, now):
		if done && r.Repeats() && !r.Granted && !r.InFlight {
			t.applyLimits(p, id, g, now)
		}
		a.Gone = true
		return a, nil
	case b == nil && !r.Granted && p.checkOverride(id, g) != nil:
		return a, p.checkOverride(id, g)
	case b == nil && quiet && !granted:
		a.Decision.RetryAfter = time.Duration(p.loss.at + bucket.Instant(booking.CallQuiet) - now)
		return a, nil
	case b == nil && !asID && !bs.hasRoom():
		t.refused.Add(1)
		return a, ErrFull
	}
	if b != nil && !r.Granted && !r.InFlight {
		t.applyLimits(p, id, g, now) // even if nothing more is consumed
	}
	if b != nil && (r.IsCheck() || r.Repeats()) { // a repetition consumes nothing more
		cost, perLimit = b.costIn(g)
	}
	if r.InFlight {
		a.Decision, a.Which = bs.checkInFlight(id, g, b, cost, perLimit)
		a.Decision.Allowed = a.Decision.Allowed || granted
	} else {
		if !granted {
			t.noteBooking(p, id, g, now, r.Try)
		}
		a, err = bs.takeMissing(id, g, now, who, b, granted, cost, perLimit)
	}
	if err != nil || !a.Decision.Allowed {
		return a, err
	}
	if b != nil && r.Repeats() && !r.Granted {
		a.Has = b.amounts(g)
	}
	if r.State == booking.Settled {
		bs.end(r, now)
		return a, nil
	}
	if b == nil {
		b = &reservation{id: id, taken: now, inFlight: r.InFlight, isCheck: asID}
		bs.noteInactive(b, g)
		b.bookAtLeast(g, cost, perLimit)
		bs.add(r.Number, b)
	} else {
		bs.noteInactive(b, g)
		b.noteRaise(g, now, r, cost, perLimit)
		bs.increase(b, g, cost, perLimit)
	}
	b.extend(r, now)
	bs.schedule(b)
	bs.markChanged(r.Number)
	return a, nil
}

// take consumes tokens for a reservation. As with checks, a node that asks often is offered a
// lease.
func (bs *bookings) take(
	id bucket.ID, g *Group, now bucket.Instant, who Asker, cost int64, perLimit []int64, a *Booked,
) (err error) {
	if who.Name == "" {
		a.Decision, a.Which, err = bs.table.takeSlow(bs.part, id, g, now, cost, perLimit)
		return err
	}
	answer, err := bs.table.takeFor(bs.part, id, g, now, who, cost, perLimit)
	a.Decision = answer.Decision
	a.Which = answer.Which
	a.Offer = answer.Offer
	a.Deny = answer.Deny
	return err
}

// takeMissing consumes the part of the cost that is not yet booked in b, which is nil for a new
// reservation.
func (bs *bookings) takeMissing(
	id bucket.ID, g *Group, now bucket.Instant, who Asker, b *reservation, granted bool, cost int64, perLimit []int64,
) (a Booked, err error) {
	t, p := bs.table, bs.part
	if b != nil {
		cost, perLimit, _, _ = b.diff(g, cost, perLimit)
	}
	switch {
	case granted:
		a.Decision.Allowed = true
		err = t.charge(p, id, g, now, cost, perLimit, upToOneBurst)
	case cost > 0 || b == nil:
		err = bs.take(id, g, now, who, cost, perLimit, &a)
	default:
		a.Decision, a.Which = t.look(p, id, g, now, 0, nil)
	}
	return a, err
}

// settle handles booking.Settle: it makes the actual cost final, by refunding or charging the
// difference. The charge may put the key into debt.
func (bs *bookings) settle(
	id bucket.ID, g *Group, now bucket.Instant, r *booking.Request, cost int64, perLimit []int64, a *Booked,
) error {
	t, p := bs.table, bs.part
	b := bs.find(r.Number, now)
	if a.Gone = bs.isDone(r.Number, now); !a.Gone && b != nil && !b.inFlight {
		if r.Keep != 0 {
			cost, perLimit = b.keep(g, r.Keep, cost, perLimit)
		}
		var less int64
		var lessEach []int64
		cost, perLimit, less, lessEach = b.diff(g, cost, perLimit)
		bs.refundLatest(b, g, now, less, lessEach, unused) // first, because a change of limits may cap the usage
		if less > 0 && cost > 0 {
			b.reduce(g, less, lessEach) // the charge below may fail and be retried
		}
	}
	isReplay := a.Gone && r.Granted                               // a replay carries the limits of its original time
	if r.Charge && !isReplay || b == nil && !a.Gone && cost > 0 { // older nodes do not mark their charges
		t.applyLimits(p, id, g, now)
	}
	if a.Gone {
		return nil
	}
	if b == nil || !b.inFlight { // an in-flight slot is just freed, whatever the cost
		if err := t.debit(p, id, g, now, cost, perLimit); err != nil {
			return err
		}
	}
	bs.end(r, now)
	return nil
}

// drop handles booking.Drop: it undoes one attempt. If no other attempt relies on the reservation,
// everything is refunded.
func (bs *bookings) drop(now bucket.Instant, r *booking.Request) {
	bs.remember(r.Try, now+bucket.Instant(droppedTTL)) // the attempt itself may still arrive
	b := bs.find(r.Number, now)
	if b == nil {
		return
	}
	if b.tries = slices.DeleteFunc(b.tries, func(try uint64) bool { return try == r.Try }); len(b.tries) > 0 {
		bs.dropRaise(b, r.Try, now)
		bs.markChanged(r.Number)
		return
	}
	bs.undo(r.Number, b, now, dropped)
}

// droppedTTL is how long a dropped attempt is remembered. It covers the time that the attempt may
// be in transit.
const droppedTTL = time.Minute

// end removes a reservation, and remembers it as settled.
func (bs *bookings) end(r *booking.Request, now bucket.Instant) {
	until := now + bucket.Instant(r.Valid)
	if b := bs.open[r.Number]; b != nil {
		until = max(until, b.validUntil) // a newer ID of the reservation is valid for longer
	}
	bs.remove(r.Number)
	if bs.fitsAsID(r) {
		bs.addID(r.Number)
	}
	bs.remember(r.Number, until)
}

// undo refunds a reservation in full, and removes it.
func (bs *bookings) undo(number uint64, b *reservation, now bucket.Instant, why refundCause) {
	// Name every limit, because the key may have more limits by now.
	bs.refundLatest(b, b.group, now, b.cost, expandCosts(b.group, b.cost, b.perLimit), why)
	bs.remove(number)
	bs.markChanged(number)
}

// EndBookings ends all reservations that have expired by now. Held reservations are refunded, and
// those whose request has begun stay charged.
func (t *Table) EndBookings(now bucket.Instant) {
	for i := range t.parts {
		if !t.HasBookings() {
			return
		}
		t.endBookings(&t.parts[i], now)
	}
}

// HasBookings reports whether EndBookings may have anything to do.
func (t *Table) HasBookings() bool { return t.reservationBytes.Load() != 0 || t.idBytes.Load() != 0 }

func (t *Table) endBookings(p *partition, now bucket.Instant) {
	p.mu.Lock()
	defer p.mu.Unlock()
	bs := p.bookings()
	if bs == nil || bs.nextDeadline > now || t.enter(p, now) != nil {
		return
	}
	bs.nextDeadline = lastInstant
	for number, b := range bs.open {
		switch {
		case b.autoRefunds() && b.expires <= now:
			bs.expire(number, b, now)
		case b.validUntil <= now: // never settled, so the estimate stays charged
			bs.remove(number)
			bs.markChanged(number)
		default:
			bs.schedule(b)
		}
	}
}

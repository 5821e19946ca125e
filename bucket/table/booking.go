package table

import (
	"cmp"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// Booked is the answer about a reservation.
type Booked struct {
	Decision bucket.Decision
	Which    int // limit of the group has spoken
	// Gone says that nothing was done, because the reservation was settled before, or this attempt was dropped.
	Gone bool
	// Aliased reports that nothing was done, because the request is known by its alias.
	Aliased bool
	// Has is what a repeated reservation has of each limit.
	Has booking.Amounts
	// Offer and Deny are the owner's word about leases for the node that has asked.
	Offer bool
	Deny  lease.Deny
}

// Book does what is said of a reservation in group g at now. The tokens are the same for each limit, or what each says. The error is ErrClosed, ErrFull, an
// OtherLimits or nil.
func (t *Table) Book(part int, id bucket.ID, g *Group, now bucket.Instant, r *booking.Request, cost int64, each ...int64) (a Booked, err error) {
	return t.BookFor(part, id, g, now, Asker{}, r, cost, each...)
}

// BookFor is Book for another node.
func (t *Table) BookFor(
	part int, id bucket.ID, g *Group, now bucket.Instant, who Asker, r *booking.Request, cost int64, each ...int64,
) (a Booked, err error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := t.enter(p, now); err != nil {
		return a, err
	}
	bs := t.bookingsIn(p)
	if bs.isAliased(r, now) {
		return Booked{Gone: r.Granted, Aliased: !r.Granted}, nil // nobody waits for a granted request
	}
	if r.IsCheck() && !r.Granted && !bs.hasRoomForID() && !bs.knows(r.Number, now) {
		return a, cmp.Or(p.rightful(id, g), ErrFull)
	}
	if r.Verb != booking.Drop && !r.InFlight && bs.wasMerged(id, g, r.Number, now) {
		if cost, each = g.unmerged(bs.find(r.Number, now), cost, each); r.Verb == booking.Ask && r.Paid == nil {
			return bs.askMerged(id, g, now, *r, cost, each)
		}
	}
	if r.Paid != nil {
		if a, more, err := bs.paid(id, g, now, r); err != nil || !more {
			return a, err
		}
	}
	switch r.Verb {
	case booking.Ask:
		return bs.ask(id, g, now, who, r, cost, each)
	case booking.Settle:
		if err := bs.settleFor(id, g, now, r, cost, each, &a); err != nil {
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

// IsBooked says whether a reservation is open, or is remembered as settled.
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

// ask books at least a cost. All or nothing is taken.
func (bs *bookings) ask(
	id bucket.ID, g *Group, now bucket.Instant, who Asker, r *booking.Request, cost int64, each []int64,
) (a Booked, err error) {
	t, p := bs.table, bs.part
	b, done := bs.find(r.Number, now), bs.isDone(r.Number, now)
	quiet := r.InFlight && p.loss.known && now < p.loss.at+bucket.Instant(booking.CallQuiet)
	asID := bs.fitsAsID(r)
	granted := r.Granted && (quiet || !r.InFlight)
	switch {
	case done && r.State == booking.Settled: // it was admitted before
		if !r.Granted { // a replay has the limits of its time
			t.apply(p, id, g, now)
		}
		a.Decision, a.Which = t.look(p, id, g, now, 0, nil)
		return a, nil
	case done, bs.isDone(r.Try, now):
		a.Gone = true
		return a, nil
	case b == nil && !r.Granted && p.rightful(id, g) != nil:
		return a, p.rightful(id, g)
	case b == nil && quiet && !granted:
		a.Decision.RetryAfter = time.Duration(p.loss.at + bucket.Instant(booking.CallQuiet) - now)
		return a, nil
	case b == nil && !asID && !bs.hasRoom():
		t.refused.Add(1)
		return a, ErrFull
	}
	if b != nil && !r.Granted && !r.InFlight {
		t.apply(p, id, g, now) // also if nothing more is taken
	}
	switch {
	case b != nil && r.IsCheck():
		cost, each = b.withoutNewLimits(g, cost, each)
	case b != nil && r.Repeats():
		cost, each = b.in(g)
	}
	if r.InFlight {
		a.Decision, a.Which = bs.place(id, g, b, cost, each)
		a.Decision.Allowed = a.Decision.Allowed || granted
	} else {
		if !granted {
			t.noteBooking(p, id, g, now, r.Try)
		}
		a, err = bs.takeFor(id, g, now, who, b, granted, cost, each)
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
		b = &booked{id: id, taken: now, inFlight: r.InFlight, isCheck: asID}
		b.put(g, cost, each)
		bs.add(r.Number, b)
	} else {
		b.noteRaise(g, now, r, cost, each)
		bs.more(b, g, cost, each)
	}
	b.ask(r, now)
	bs.due(b)
	bs.changed(r.Number)
	return a, nil
}

// take takes what is reserved. Another node that asks often gets leases for it, as for checks.
func (bs *bookings) take(id bucket.ID, g *Group, now bucket.Instant, who Asker, cost int64, each []int64, a *Booked) (err error) {
	if who.Name == "" {
		a.Decision, a.Which, err = bs.table.takeSeldom(bs.part, id, g, now, cost, each)
		return err
	}
	took, err := bs.table.takeFor(bs.part, id, g, now, who, cost, each)
	a.Decision, a.Which, a.Offer, a.Deny = took.Decision, took.Which, took.Offer, took.Deny
	return err
}

// takeFor takes from the bucket what a reservation lacks: b is what is booked for it, or nil.
func (bs *bookings) takeFor(
	id bucket.ID, g *Group, now bucket.Instant, who Asker, b *booked, granted bool, cost int64, each []int64,
) (a Booked, err error) {
	t, p := bs.table, bs.part
	if b != nil {
		cost, each, _, _ = b.compare(g, cost, each)
	}
	switch {
	case granted:
		a.Decision.Allowed = true
		err = t.charge(p, id, g, now, cost, each, upToOneBurst)
	case cost > 0 || b == nil:
		err = bs.take(id, g, now, who, cost, each, &a)
	default:
		a.Decision, a.Which = t.look(p, id, g, now, 0, nil)
	}
	return a, err
}

// settleFor books what was really used, for good, whether it fits or not: into debt if need be.
func (bs *bookings) settleFor(id bucket.ID, g *Group, now bucket.Instant, r *booking.Request, cost int64, each []int64, a *Booked) error {
	t, p := bs.table, bs.part
	b := bs.find(r.Number, now)
	if a.Gone = bs.isDone(r.Number, now); !a.Gone && b != nil && !b.inFlight {
		if r.Keep != 0 {
			cost, each = b.keep(g, r.Keep, cost, each)
		}
		var less int64
		var lessEach []int64
		cost, each, less, lessEach = b.compare(g, cost, each)
		bs.refundLatest(b, g, now, less, lessEach) // first, because a change of limits may cap the usage
		if less > 0 && cost > 0 {
			b.reduce(g, less, lessEach) // the charge may fail, and be sent again
		}
	}
	isReplay := a.Gone && r.Granted                               // it has the limits of its time
	if r.Charge && !isReplay || b == nil && !a.Gone && cost > 0 { // older nodes do not mark their charges
		t.apply(p, id, g, now)
	}
	if a.Gone {
		return nil
	}
	if b == nil || !b.inFlight { // a slot is free, whatever its request has used
		if err := t.debit(p, id, g, now, cost, each); err != nil {
			return err
		}
	}
	bs.end(r, now)
	return nil
}

// drop undoes one attempt. If no other relies on the reservation, all comes back.
func (bs *bookings) drop(now bucket.Instant, r *booking.Request) {
	bs.remember(r.Try, now+bucket.Instant(droppedFor)) // it may still arrive
	b := bs.find(r.Number, now)
	if b == nil {
		return
	}
	if b.tries = slices.DeleteFunc(b.tries, func(try uint64) bool { return try == r.Try }); len(b.tries) > 0 {
		bs.dropRaise(b, r.Try, now)
		bs.changed(r.Number)
		return
	}
	bs.undo(r.Number, b, now)
}

// droppedFor is how long it is remembered that an attempt was dropped, as long as one may be under way.
const droppedFor = time.Minute

// end ends a reservation for good.
func (bs *bookings) end(r *booking.Request, now bucket.Instant) {
	until := now + bucket.Instant(r.Valid)
	if b := bs.open[r.Number]; b != nil {
		until = max(until, b.until) // a newer ID of the reservation is valid for longer
	}
	bs.remove(r.Number)
	if bs.fitsAsID(r) {
		bs.addID(r.Number)
	}
	bs.remember(r.Number, until)
}

// undo gives back all that is booked.
func (bs *bookings) undo(number uint64, b *booked, now bucket.Instant) {
	bs.refundLatest(b, b.group, now, b.cost, allOf(b.group, b.cost, b.each)) // the key may have more limits by now
	bs.remove(number)
	bs.changed(number)
}

// EndBookings ends all reservations that are due by now: what is held gives itself back, and what has begun stays taken.
func (t *Table) EndBookings(now bucket.Instant) {
	for i := range t.parts {
		if !t.HasBookings() {
			return
		}
		t.endBookings(&t.parts[i], now)
	}
}

// HasBookings says whether EndBookings may have anything to do.
func (t *Table) HasBookings() bool { return t.booked.Load() != 0 || t.idBytes.Load() != 0 }

func (t *Table) endBookings(p *partition, now bucket.Instant) {
	p.mu.Lock()
	defer p.mu.Unlock()
	bs := p.bookings()
	if bs == nil || bs.soonest > now || t.enter(p, now) != nil {
		return
	}
	bs.soonest = lastInstant
	for number, b := range bs.open {
		switch {
		case b.gives() && b.ends <= now:
			bs.expire(number, b, now)
		case b.until <= now: // it stays taken
			bs.remove(number)
			bs.changed(number)
		default:
			bs.due(b)
		}
	}
}

// takesBack is settles for tokens that come back, which need none of the limits that the slot lacks.
func (g *Group) takesBack(said *Group) bool { return g.accounts(said) || g != said && g.tagged }

// giveBack gives back a part of what is booked, in the limits of g.
func (bs *bookings) giveBack(b *booked, g *Group, now bucket.Instant, tokens int64, each []int64) {
	if tokens > 0 && !b.inFlight {
		// An error means that the key has no usage.
		_, _, _ = bs.table.refund(bs.part, b.id, g, now, b.taken, tokens, each, (*Group).takesBack, true)
	}
}

package redis

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// verbs are what is said of a reservation as the script calls it.
var verbs = map[booking.Verb]string{booking.Ask: "ask", booking.Settle: "settle", booking.Drop: "drop"}

// asks says whether a Book takes only what fits.
func (a *Ask) asks() bool { return a.Booking.Verb == booking.Ask && !a.Booking.Granted }

// appendBooking appends what the script has to know of a reservation.
func (a *Ask) appendBooking(args []string) []string {
	b := &a.Booking
	granted, keep := "0", make([]byte, len(a.Limits))
	if b.Granted {
		granted = "1"
	}
	for i := range keep {
		keep[i] = '0' + byte(b.Keep>>i&1)
	}
	verb := verbs[b.Verb]
	if b.Verb == booking.Settle && b.Charge {
		verb = "charge"
	}
	whole := func(d time.Duration) string { return strconv.FormatInt(int64(d/time.Microsecond), 10) }
	return append(args, verb, fmt.Sprintf("%016x", b.Number), fmt.Sprintf("%016x", b.Try), strconv.Itoa(int(b.State)), whole(b.Life), whole(b.Valid),
		granted, string(keep), optionalNumber(b.Alias))
}

// optionalNumber formats the number of a request for the script. 0 is the empty string.
func optionalNumber(number uint64) string {
	if number == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", number)
}

const (
	// numberSlack is for how much longer than it is valid a number is known, because clocks differ.
	numberSlack = time.Minute
	// droppedFor is for how long it is known that an attempt was dropped.
	droppedFor = time.Minute
	// mostTries is how many attempts for a reservation are told apart. With more it is not undone.
	mostTries = 30
	// mostRaises bounds the raises of a reservation. The oldest are forgotten.
	mostRaises = 8
)

// booked is what a Memory knows of the number of a reservation, or of an attempt.
type booked struct {
	number uint64
	state  booking.State
	till   bucket.Instant // when it is forgotten
	ends   bucket.Instant // when it comes back if it is still held
	taken  bucket.Instant
	tries  []uint64
	costs  map[uint64]int64 // by the tags of limits
	raises []raise          // oldest first
	// before is the reservation before its last attempt, lastTry. It is nil if there is no attempt to undo.
	before  *booked
	lastTry uint64
}

// A raise is a later charge of a reservation, whose tokens are refunded as of that time.
type raise struct {
	at     bucket.Instant
	before map[uint64]int64 // the costs until then
}

// withStoredLimits completes a Book without limits. It returns nil if the group does not exist.
func (m *Memory) withStoredLimits(a *Ask) *Ask {
	k := m.groups[a.Key()]
	if k == nil {
		return nil
	}
	with := *a
	with.Limits, with.Costs, with.Booking.Keep = k.Limits, make([]int64, len(k.Limits)), math.MaxUint16
	return &with
}

// lower refunds what a reservation has above some costs, the latest tokens first. That includes limits
// that are inactive.
func (k *kept) lower(now bucket.Instant, b *booked, to map[uint64]int64) {
	for _, r := range slices.Backward(append([]raise{{at: b.taken}}, b.raises...)) {
		back := make(map[uint64]int64)
		for tag, cost := range b.costs {
			b.costs[tag] = min(cost, max(to[tag], r.before[tag]))
			back[tag] = cost - b.costs[tag]
		}
		if costs := costsOf(k.inactive.Limits, back); len(costs) > 0 && slices.Max(costs) > 0 {
			k.inactive.FollowRefund(k.inactive.Limits, costs, now, r.at)
		}
		if costs := costsOf(k.Limits, back); slices.Max(costs) > 0 {
			k.giveBackActive(now, r.at, costs)
		}
	}
}

// costsOf returns costs by tag in the order of some limits.
func costsOf(limits []bucket.Limit, byTag map[uint64]int64) []int64 {
	costs := make([]int64, len(limits))
	for i := range costs {
		costs[i] = byTag[limits[i].Tag]
	}
	return costs
}

// secondAfter rounds an instant up to a whole second.
func secondAfter(at bucket.Instant, life time.Duration) bucket.Instant {
	const second = bucket.Instant(time.Second)
	return (at + bucket.Instant(life.Truncate(time.Microsecond)) + second - 1) / second * second
}

// endBookings gives back what was held until now, and forgets the numbers whose time is over. It says whether something came back.
func (k *kept) endBookings(now bucket.Instant) bool {
	if k.soonest > now {
		return false
	}
	var over []*booked
	k.soonest = lastInstant
	for number, b := range k.booked {
		next := b.till
		if b.state == booking.Held {
			next = min(next, b.ends)
		}
		if next > now {
			k.soonest = min(k.soonest, next)
			continue
		}
		if delete(k.booked, number); b.state == booking.Held && b.ends <= now {
			over = append(over, b)
		}
	}
	slices.SortFunc(over, func(a, b *booked) int { return cmp.Or(cmp.Compare(a.taken, b.taken), cmp.Compare(a.number, b.number)) })
	for _, b := range over {
		k.lower(now, b, nil)
	}
	return len(over) > 0
}

const lastInstant = bucket.Instant(math.MaxInt64)

// bookedOf returns what a reservation has of each limit.
func (k *kept) bookedOf(b *booked) []int64 {
	if b == nil {
		return make([]int64, len(k.Limits))
	}
	return costsOf(k.Limits, b.costs)
}

// book does what is said of a reservation, and says whether something has changed.
func (k *kept) book(now bucket.Instant, a *Ask, r *Reply) bool {
	how := &a.Booking
	b := k.booked[how.Number]
	isDone := b != nil && b.state == booking.Settled
	switch {
	case how.Verb == booking.Drop:
		k.drop(now, how, b)
		k.refill(now)
		k.resumeDraining(now, how.Try)
		r.Decision.Allowed = true
		return true
	case b == nil && how.Alias != 0 && k.booked[how.Alias] != nil:
		r.Aliased = true
		return false
	case isDone && how.Verb == booking.Ask && how.State == booking.Settled: // it was admitted before
		if r.Decision.Allowed = true; a.asks() {
			k.refill(now)
			r.Decision, r.Which = k.LookEach(now, 0, make([]int64, len(k.Limits)))
		}
		return false
	case isDone, how.Verb == booking.Ask && k.booked[how.Try] != nil:
		r.Gone = true
		return false
	case how.Verb == booking.Settle:
		k.settle(now, a, b)
		r.Decision.Allowed = true
		return true
	}
	return k.ask(now, a, b, r)
}

// refundUnused refunds what a reservation has above the costs of its settlement.
func (k *kept) refundUnused(now bucket.Instant, a *Ask) {
	b := k.booked[a.Booking.Number]
	if b == nil || b.state == booking.Settled {
		return
	}
	to := maps.Clone(b.costs)
	for j, l := range a.Limits {
		if a.Booking.Keep&(1<<j) == 0 {
			to[l.Tag] = a.Costs[j]
		}
	}
	k.lower(now, b, to)
}

// settle has exactly the costs booked, for good.
func (k *kept) settle(now bucket.Instant, a *Ask, b *booked) {
	k.refundUnused(now, a)
	more := k.costs(a)
	for i, is := range k.bookedOf(b) {
		j := slices.IndexFunc(a.Limits, func(l bucket.Limit) bool { return l.Tag == k.Limits[i].Tag })
		if more[i] = max(more[i]-is, 0); b != nil && j >= 0 && a.Booking.Keep&(1<<j) != 0 {
			more[i] = 0
		}
	}
	k.refill(now)
	if slices.Max(more) > 0 {
		k.beforeCharge(now, a, more)
		k.free(now)
		k.Charge(now, 0, more)
	}
	k.finish(now, b, a.Booking.Number, a.Booking.Valid)
}

// drop undoes one attempt. If no other relies on the reservation, all comes back.
func (k *kept) drop(now bucket.Instant, how *booking.Request, b *booked) {
	k.finish(now, k.booked[how.Try], how.Try, droppedFor)
	if b == nil || b.state == booking.Settled {
		return
	}
	if b.tries = slices.DeleteFunc(b.tries, func(try uint64) bool { return try == how.Try }); len(b.tries) == 0 {
		delete(k.booked, b.number)
		k.lower(now, b, nil)
	} else if was := b.before; was != nil && b.lastTry == how.Try {
		k.lower(now, b, was.costs)
		b.costs, b.state, b.ends, b.before = was.costs, was.state, was.ends, nil
		k.soonest = min(k.soonest, b.ends)
	}
}

// ask has at least the costs booked. All that is missing is taken, or nothing.
func (k *kept) ask(now bucket.Instant, a *Ask, b *booked, r *Reply) bool {
	how, asked := &a.Booking, k.costs(a)
	if b != nil && how.IsCheck() { // its repetition is not charged to limits that were added meanwhile
		for i := range asked {
			if b.costs[k.Limits[i].Tag] == 0 {
				asked[i] = 0
			}
		}
	}
	if b != nil && how.Repeats() {
		if asked = k.bookedOf(b); a.asks() {
			others := maps.Clone(b.costs)
			for _, l := range k.Limits {
				delete(others, l.Tag)
			}
			r.Has = booking.AmountsWith(asked, others)
		}
	}
	more := slices.Clone(asked)
	for i, is := range k.bookedOf(b) {
		more[i] = max(more[i]-is, 0)
	}
	most := slices.Max(more)
	k.refill(now)
	if r.Decision.Allowed = true; a.asks() {
		r.Decision, r.Which = k.LookEach(now, most, more)
	}
	if !r.Decision.Allowed {
		return false
	}
	if most > 0 {
		k.beforeCharge(now, a, more)
		if k.free(now); how.State < booking.Settled && k.flowing(more) > 0 { // refunds of it are exact if it is known what was free since now
			k.notePast(now)
			k.refunded = now
		}
		if a.asks() {
			r.Decision, r.Which = k.TakeEach(now, most, more)
		} else {
			k.Debit(now, most, more)
		}
	}
	switch {
	case how.State == booking.Settled:
		k.finish(now, b, how.Number, how.Valid)
		return true
	case b == nil && most == 0: // nothing is booked, as for a number that is not known
		return false
	case b == nil:
		b = &booked{taken: now, costs: make(map[uint64]int64)}
		k.know(b, how.Number)
	case how.Try != 0 && !slices.Contains(b.tries, how.Try):
		b.before, b.lastTry = &booked{costs: maps.Clone(b.costs), state: b.state, ends: b.ends}, how.Try
	case most > 0:
		b.before = nil
	}
	if n := len(b.raises); most > 0 && now > b.taken && (n == 0 || now > b.raises[n-1].at) {
		b.raises = append(b.raises[max(n+1-mostRaises, 0):], raise{now, maps.Clone(b.costs)})
	}
	b.state = max(b.state, how.State)
	b.ends = max(b.ends, secondAfter(now, how.Life))
	b.till = max(b.till, secondAfter(now, how.Valid)+bucket.Instant(numberSlack))
	if !slices.Contains(b.tries, how.Try) {
		try := how.Try
		if len(b.tries) >= mostTries {
			try = 0
		}
		if !slices.Contains(b.tries, try) {
			b.tries = append(b.tries, try)
		}
	}
	for i, cost := range asked {
		tag := k.Limits[i].Tag
		b.costs[tag] = max(b.costs[tag], cost)
	}
	k.soonest = min(k.soonest, b.ends, b.till)
	return true
}

// finish remembers that a number is done with.
func (k *kept) finish(now bucket.Instant, b *booked, number uint64, life time.Duration) {
	if b == nil {
		b = new(booked)
		k.know(b, number)
	}
	b.state, b.till = booking.Settled, max(b.till, secondAfter(now, life)+bucket.Instant(numberSlack))
	k.soonest = min(k.soonest, b.till)
}

func (k *kept) know(b *booked, number uint64) {
	if k.booked == nil {
		k.booked, k.soonest = make(map[uint64]*booked), lastInstant
	}
	b.number, k.booked[number] = number, b
}

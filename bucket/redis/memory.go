package redis

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// Memory does what the script does, in this process: for playing traffic against strict limits where there is no Redis. It keeps
// all groups, and of each the limits that were asked for last. The zero value is empty. Safe for concurrent use.
type Memory struct {
	mu     sync.Mutex
	groups map[string]*kept
}

// kept is a group of a Memory, and what was done for askers.
type kept struct {
	bucket.Group
	inactive bucket.Inactive
	done     map[string]*done
	out      []chunk
	// pasts are what refunds have to know, of each limit, and refunded is when the last one was; nil if there were none of late.
	pasts    []*bucket.Past
	refunded bucket.Instant
	// booked is what is known of reservations, by number, and soonest is when one of them has to be looked at.
	booked  map[uint64]*booked
	soonest bucket.Instant
	// undo is the group before the last hold or booking, if that has ended a draining.
	undo *attempt
}

// An attempt is a hold or a booking that another key may still deny.
type attempt struct {
	name   uint64 // the instant of a hold, or Try of a booking
	before bucket.Group
}

// pastKept is for how long after a refund the next is prepared for.
const pastKept = bucket.Instant(10 * time.Minute)

// chunk was taken to be spent until it ends.
type chunk struct {
	ends bucket.Instant
	cost int64
}

// endOf is when a chunk ends, in slots, so that there are few.
func endOf(taken bucket.Instant, life time.Duration) bucket.Instant {
	const slot = bucket.Instant(62500 * time.Microsecond)
	return (taken + bucket.Instant(life.Truncate(time.Microsecond)) + slot - 1) / slot * slot
}

// flowing is the highest of the costs of limits into which something flows all the time.
func (k *kept) flowing(costs []int64) (most int64) {
	for i, c := range costs {
		if k.flows(i) {
			most = max(most, c)
		}
	}
	return most
}

func (k *kept) flows(i int) bool {
	a := k.Limits[i].Algorithm
	return a == bucket.TokenBucket || a == bucket.Pacer
}

// done is up to which number everything was done for an asker, and which numbers above that.
type done struct {
	floor uint64
	above []uint64
}

// Ask does what is asked, at an instant of Unix time. The error is ErrDone.
func (m *Memory) Ask(now bucket.Instant, a *Ask) (r Reply, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.At = now
	if len(a.Limits) == 0 {
		if a = m.withStoredLimits(a); a == nil {
			r.Decision.Allowed = true
			return r, nil
		}
	}
	k := m.group(a, now)
	again := a.Op.Asker != "" && (a.Do == Take || a.Do == Debit) && k.isDone(&a.Op)
	if again && a.Do == Take {
		return r, ErrDone
	}
	before, out := slices.Clone(k.States), slices.Clone(k.out)
	changes := k.prepare(now, a)
	switch a.Do {
	case Take:
		changes = k.take(now, a, &r) || changes
	case Book:
		changes = k.book(now, a, &r) || changes
	case Debit:
		if costs := k.costs(a); !again {
			k.beforeCharge(now, a, costs)
			k.free(now)
			k.Debit(now, slices.Max(costs), costs)
			k.note(&a.Op)
			changes = changes || slices.Max(costs) > 0
		}
	case Give:
		if changes = true; a.isHold() {
			k.giveBack(now, a.Taken, k.costs(a))
			k.resumeDraining(now, uint64(a.Taken))
		} else {
			k.free(now)
			k.give(now, a)
		}
	case Refund:
		if a.Once != 0 && k.booked[a.Once] != nil {
			k.refill(now)
		} else {
			k.refund(now, a)
			if changes = true; a.Once != 0 {
				k.finish(now, nil, a.Once, booking.IDWindow)
			}
		}
		fallthrough
	default:
		r.Decision, r.Which = k.LookEach(now, slices.Max(a.Costs), a.Costs)
	}
	if !changes { // then no time has been seen to pass: refunds go by when something was taken last
		for i := range k.States {
			if k.flows(i) {
				k.States[i] = before[i]
			}
		}
		k.out = out
	}
	return r, nil
}

// Forget removes a group, and says whether there was one. With dryRun it only looks.
func (m *Memory) Forget(a *Ask, dryRun bool) (counted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, counted = m.groups[a.Key()]
	if !dryRun {
		delete(m.groups, a.Key())
	}
	return counted
}

// prepare brings the states to an instant, but those that flow only if nothing is to come back, and forgets what it has to if a chunk has ended meanwhile: nobody
// knows how much was free before. It says whether something was held until now, and has come back.
func (k *kept) prepare(now bucket.Instant, a *Ask) (cameBack bool) {
	ended := slices.ContainsFunc(k.out, func(c chunk) bool { return c.ends <= now && c.cost > 0 })
	if ended || now-k.refunded >= pastKept {
		k.pasts = nil
	}
	if ended {
		k.refill(now)
	}
	cameBack = k.endBookings(now)
	if a.Do != Refund && a.Do != Book && !(a.Do == Give && a.isHold()) {
		k.refill(now)
	}
	return cameBack
}

// brim is the level above which nothing flows into a limit.
func (k *kept) brim(i int) int64 {
	if k.Limits[i].Algorithm == bucket.Pacer {
		return -k.outOf(i)
	}
	return k.Limits[i].Burst - k.outOf(i)
}

// free notes what is free at an instant, before something changes, if refunds have to know. If nothing is missing they need not.
func (k *kept) free(now bucket.Instant) {
	if k.pasts == nil {
		return
	}
	missing := false
	for i, past := range k.pasts {
		if one := k.one(i); k.flows(i) {
			past.Note(&one, now, k.outOf(i))
			s := slices.Clone(one.States)
			one.States = s
			one.RefillOne(0, now, k.outOf(i))
			missing = missing || s[0].Tokens < k.brim(i)
		}
	}
	if !missing {
		k.pasts = nil
	}
}

// outOf is what is out of a limit: chunks are in the way of what flows alone.
func (k *kept) outOf(i int) (out int64) {
	if k.flows(i) {
		for _, c := range k.out {
			out += c.cost
		}
	}
	return out
}

// one is the group of one limit.
func (k *kept) one(i int) bucket.Group {
	return bucket.Group{Limits: k.Limits[i : i+1], States: k.States[i : i+1], Wall: k.Wall, Log: k.Log}
}

// refund refunds a check. Other windows of its limits keep the cost of an earlier check.
func (k *kept) refund(now bucket.Instant, a *Ask) {
	if taken := now - bucket.Instant(a.ago())*bucket.Instant(time.Microsecond); taken < now {
		k.giveBackActive(now, taken, a.Costs)
	} else {
		k.giveBack(now, now, a.Costs)
	}
}

// giveBack gives back what was taken at an instant.
func (k *kept) giveBack(now, taken bucket.Instant, costs []int64) {
	k.inactive.FollowRefund(k.Limits, costs, now, taken)
	k.giveBackActive(now, taken, costs)
}

// giveBackActive is giveBack without the inactive limits.
func (k *kept) giveBackActive(now, taken bucket.Instant, costs []int64) {
	if taken < now && k.pasts == nil {
		k.newPasts()
	}
	k.refunded = now
	k.free(now)
	for i, c := range costs {
		var past *bucket.Past
		if k.pasts != nil {
			past = k.pasts[i]
		}
		one := k.one(i)
		one.RefundTaken(now, taken, k.outOf(i), c, nil, past)
	}
}

func (k *kept) newPasts() {
	k.pasts = make([]*bucket.Past, len(k.Limits))
	for i := range k.pasts {
		k.pasts[i] = new(bucket.Past)
	}
}

// notePast notes what is free at an instant even if nothing is missing.
func (k *kept) notePast(now bucket.Instant) {
	if k.pasts != nil {
		return
	}
	k.newPasts()
	for i, past := range k.pasts {
		if one := k.one(i); k.flows(i) {
			past.Note(&one, now, k.outOf(i))
		}
	}
}

// take says whether something was taken.
func (k *kept) take(now bucket.Instant, a *Ask, r *Reply) bool {
	if r.Decision, r.Which = k.LookEach(now, slices.Max(a.Costs), a.Costs); r.Decision.Allowed {
		k.beforeCharge(now, a, a.Costs)
		if k.free(now); a.isHold() && k.flowing(a.Costs) > 0 { // so that all of it can come back
			if k.pasts == nil {
				k.refunded = 0
			}
			k.notePast(now)
			k.refunded = max(k.refunded, now-pastKept+bucket.Instant(a.Hold.Truncate(time.Microsecond)))
		}
	}
	r.Decision, r.Which = k.TakeEach(now, slices.Max(a.Costs), a.Costs)
	if !r.Decision.Allowed {
		return false
	}
	k.note(&a.Op)
	if most := k.flowing(a.Costs); a.Chunk >= time.Microsecond && most > 0 {
		k.lend(chunk{endOf(now, a.Chunk), most})
	}
	return slices.Max(a.Costs) > 0
}

// costs are those of the limits that are, by tag: what comes back, or is owed, may be by others that are no more.
func (k *kept) costs(a *Ask) []int64 {
	costs := make([]int64, len(k.Limits))
	for i := range k.Limits {
		if j := slices.IndexFunc(a.Limits, func(l bucket.Limit) bool { return l.Tag == k.Limits[i].Tag }); j >= 0 {
			costs[i] = a.Costs[j]
		}
	}
	return costs
}

// group returns the group, to take or look with the limits that are asked for.
func (m *Memory) group(a *Ask, now bucket.Instant) *kept {
	key := a.Key()
	k := m.groups[key]
	if k == nil {
		if m.groups == nil {
			m.groups = make(map[string]*kept)
		}
		k = &kept{Group: bucket.Group{Limits: a.Limits, States: make([]bucket.State, len(a.Limits)), Log: new(bucket.Log)}, done: make(map[string]*done)}
		k.Start(now)
		m.groups[key] = k
	}
	isCharge := a.Booking.Verb == booking.Settle && (a.Booking.Charge || k.booked[a.Booking.Number] == nil) // a check
	if a.Do != Debit && a.Do != Give && (a.Do != Book || a.asks() || isCharge) && !slices.Equal(k.Limits, a.Limits) {
		k.prepare(now, &Ask{Do: Book}) // what comes back is refunded under the limits that it was taken of
		if a.Do == Book && a.Booking.Verb == booking.Settle {
			k.refundUnused(now, a)
		}
		k.change(a.Limits, now)
	}
	return k
}

// change applies the limits that a group is checked against.
func (k *kept) change(asked []bucket.Limit, now bucket.Instant) {
	asked = bucket.Skipping(asked, k.Limits, k.inactive.Limits)
	if slices.EqualFunc(k.Limits, asked, func(l, next bucket.Limit) bool {
		l.Skipped = next.Skipped
		return l == next.Draining(&l)
	}) {
		k.Limits = k.Draining(asked)
		return
	}
	from := make([]int, len(asked))
	for i, l := range asked {
		from[i] = slices.IndexFunc(k.Limits, func(old bucket.Limit) bool { return old.Tag == l.Tag })
	}
	k.refill(now)
	k.inactive.Keep(&k.Group, asked, now)
	k.Group = k.Rearranged(from, asked, make([]bucket.State, len(asked)), now)
	k.inactive.Resume(&k.Group, asked, from, 0)
	k.Adopt(k.Draining(asked), now)
	k.pasts = nil
}

// beforeCharge ends the draining of the limits that are about to be charged, and charges the inactive ones.
func (k *kept) beforeCharge(now bucket.Instant, a *Ask, costs []int64) {
	if k.inactive.Tidy(&k.Group, now); a.Do == Debit || a.Do == Book && a.Booking.Verb == booking.Ask && !a.asks() {
		k.inactive.FollowDebit(k.Limits, costs, now)
	} else {
		k.inactive.Follow(k.Limits, costs, now)
	}
	asked := slices.Clone(k.Limits)
	for i := range asked {
		for _, l := range a.Limits {
			if l.Draining(&k.Limits[i]) == k.Limits[i] {
				asked[i] = l
			}
		}
	}
	limits := k.Charging(asked, now, 0, costs)
	if k.undo = nil; limits == nil {
		return
	}
	before := bucket.Group{Limits: k.Limits, States: slices.Clone(k.States)}
	if a.isHold() {
		k.undo = &attempt{uint64(now), before}
	} else if a.Do == Book && a.asks() {
		k.undo = &attempt{a.Booking.Try, before}
	}
	k.Adopt(limits, now)
	k.pasts = nil
}

// resumeDraining resumes the draining that an attempt has ended. Its cost has been returned.
func (k *kept) resumeDraining(now bucket.Instant, name uint64) {
	if k.undo == nil || k.undo.name != name || len(k.out) > 0 {
		return
	}
	if limits := k.ResumeDraining(&k.undo.before, now); limits != nil {
		k.Limits, k.pasts = limits, nil
	}
	k.undo = nil
}

func (k *kept) isDone(op *Op) bool {
	d := k.done[op.Asker]
	return d != nil && (op.Number <= d.floor || slices.Contains(d.above, op.Number))
}

func (k *kept) note(op *Op) {
	if op.Asker == "" {
		return
	}
	d := k.done[op.Asker]
	if d == nil {
		d = new(done)
		k.done[op.Asker] = d
	}
	d.floor = max(d.floor, op.Floor)
	d.above = slices.DeleteFunc(append(d.above, op.Number), func(n uint64) bool { return n <= d.floor })
}

// refill brings the states to an instant. What flows does not fill up the room that chunks have left which are out.
func (k *kept) refill(now bucket.Instant) {
	slices.SortFunc(k.out, func(a, b chunk) int { return cmp.Compare(a.ends, b.ends) })
	out := int64(0)
	for _, c := range k.out {
		out += c.cost
	}
	refill := func(at bucket.Instant) {
		for i := range k.Limits {
			if k.flows(i) {
				k.RefillOne(i, at, out)
			}
		}
	}
	for len(k.out) > 0 && k.out[0].ends <= now {
		refill(k.out[0].ends)
		out -= k.out[0].cost
		k.out = k.out[1:]
	}
	refill(now)
	for i := range k.Limits {
		if !k.flows(i) {
			k.RefillOne(i, now, 0)
		}
	}
}

// lend notes a chunk.
func (k *kept) lend(c chunk) {
	for i := range k.out {
		if k.out[i].ends == c.ends {
			k.out[i].cost += c.cost
			return
		}
	}
	k.out = append(k.out, c)
}

// returned takes a chunk back, or a part of it; false if it is out no more.
func (k *kept) returned(now, ends bucket.Instant, cost int64) bool {
	for i := range k.out {
		if c := &k.out[i]; c.ends == ends && ends > now && c.cost >= cost {
			c.cost -= cost
			return true
		}
	}
	return false
}

// give gives back what was taken at an instant.
func (k *kept) give(now bucket.Instant, a *Ask) {
	costs := k.costs(a)
	k.inactive.FollowRefund(k.Limits, costs, now, a.Taken)
	back := a.Chunk >= time.Microsecond && k.returned(now, endOf(a.Taken, a.Chunk), k.flowing(costs))
	for i, c := range costs {
		s := &k.States[i]
		if k.flows(i) && !back {
			continue
		}
		switch l := &k.Limits[i]; l.Algorithm {
		case bucket.FixedWindow, bucket.CalendarWindow:
			if uint64(l.WindowAt(int64(a.Taken)).Index) != s.Frac {
				continue // it has ended since
			}
		case bucket.FirstHitWindow:
			if bucket.Instant(s.Frac) > a.Taken {
				continue
			}
		}
		k.Restore(i, c, a.Taken)
		if k.Limits[i].Algorithm == bucket.FirstHitWindow {
			s.Tokens = min(s.Tokens, k.Limits[i].Burst)
		}
		k.CapOne(i, 0)
	}
}

package redis

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// Memory is an in-process implementation of the script, for replaying traffic against strict limits
// without Redis. It never expires a group, and keeps each with the limits that were last requested.
// The zero value is ready for use. It is safe for concurrent use.
type Memory struct {
	mu     sync.Mutex
	groups map[string]*groupState
}

// groupState is the state of one group in a Memory. It corresponds to the script's hash.
type groupState struct {
	bucket.Group
	inactive bucket.Inactive
	clients  map[string]*appliedOps // by Op.Asker
	chunks   []chunk
	// pasts has each limit's headroom history, which exact refunds need. It is nil if there was no
	// recent refund.
	pasts      []*bucket.Past
	lastRefund bucket.Instant
	// reservations are indexed by number. None of them expires before nextExpiry.
	reservations map[uint64]*reservation
	nextExpiry   bucket.Instant
	// undo has the group as it was before the last hold or booking, if that ended the draining of a
	// lowered limit.
	undo *attempt
}

// An attempt is a hold or a booking that another key may still deny.
type attempt struct {
	id     uint64 // the instant of a hold, or Try of a booking
	before bucket.Group
}

// pastTTL is how long the headroom history is maintained after a refund.
const pastTTL = bucket.Instant(10 * time.Minute)

// A chunk is a batch of prefetched tokens that a node may spend or return until the chunk ends.
type chunk struct {
	ends bucket.Instant
	cost int64
}

// chunkEnd returns when a chunk ends. It rounds up to 1/16 s, so that the chunks of a busy key
// merge.
func chunkEnd(taken bucket.Instant, life time.Duration) bucket.Instant {
	const slot = bucket.Instant(62500 * time.Microsecond)
	return (taken + bucket.Instant(life.Truncate(time.Microsecond)) + slot - 1) / slot * slot
}

// maxRefillingCost returns the highest cost among the limits that refill continuously.
func (g *groupState) maxRefillingCost(costs []int64) (highest int64) {
	for i, c := range costs {
		if g.refills(i) {
			highest = max(highest, c)
		}
	}
	return highest
}

// refills reports whether limit i refills continuously, as opposed to counting in windows.
func (g *groupState) refills(i int) bool {
	a := g.Limits[i].Algorithm
	return a == bucket.TokenBucket || a == bucket.Pacer
}

// appliedOps records one client's applied operations: all numbers up to floor, and those in above.
type appliedOps struct {
	floor uint64
	above []uint64 // a cancelled number is there twice
}

// Ask applies a at the Unix time now. The only possible error is ErrDone.
func (m *Memory) Ask(now bucket.Instant, a *Ask) (r Reply, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.At = now
	if a.Do == Read {
		r.Readings = new(m.groups[a.Key()].read(now, a))
		return r, nil
	}
	if a.Do == Reset {
		r.Cleared = m.groups[a.Key()].reset(now, a.Tag)
		return r, nil
	}
	if len(a.Limits) == 0 {
		if a = m.withStoredLimits(a); a == nil {
			r.Decision.Allowed = true
			return r, nil
		}
	}
	g := m.group(a, now)
	if a.Do == Cancel {
		a = g.cancel(now, a)
	}
	duplicate := a.Op.Asker != "" && (a.Do == Take || a.Do == Debit) && g.isApplied(&a.Op)
	if duplicate && a.Do == Take {
		return r, ErrDone
	}
	before, chunks := slices.Clone(g.States), slices.Clone(g.chunks)
	changed := g.prepare(now, a)
	switch a.Do {
	case Take:
		changed = g.take(now, a, &r) || changed
	case Book:
		changed = g.book(now, a, &r) || changed
	case Debit:
		if costs := g.costs(a); !duplicate {
			g.beforeCharge(now, a, costs)
			g.recordHeadroom(now)
			g.Debit(now, slices.Max(costs), costs)
			g.markApplied(&a.Op)
			changed = changed || slices.Max(costs) > 0
		}
	case Give:
		changed = true
		if a.isHold() {
			g.refundAll(now, a.Taken, g.costs(a))
			g.resumeDraining(now, uint64(a.Taken))
		} else {
			g.recordHeadroom(now)
			g.give(now, a)
		}
	case Refund:
		if a.Once != 0 && g.reservations[a.Once] != nil {
			g.refill(now)
		} else {
			g.refund(now, a)
			changed = true
			if a.Once != 0 {
				g.finish(now, nil, a.Once, booking.IDWindow)
			}
		}
		fallthrough
	default:
		r.Decision, r.Which = g.LookEach(now, slices.Max(a.Costs), a.Costs)
	}
	if !changed {
		g.undoRefill(before, chunks)
	}
	return r, nil
}

// Forget deletes a group and reports whether it existed. With dryRun, it deletes nothing.
func (m *Memory) Forget(a *Ask, dryRun bool) (counted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, counted = m.groups[a.Key()]
	if !dryRun {
		delete(m.groups, a.Key())
	}
	return counted
}

// reset clears the usage of the limits with a tag, and reports whether they had any. g may be nil.
func (g *groupState) reset(now bucket.Instant, tag uint64) (cleared bool) {
	if g == nil {
		return false
	}
	before, chunks := slices.Clone(g.States), slices.Clone(g.chunks)
	refunded := g.prepare(now, &Ask{Do: Reset})
	cleared = g.inactive.Reset(&g.Group, tag, now, func(int) int64 { return 0 })
	switch {
	case cleared && tag == bucket.AllLimits:
		g.pasts = nil
	case !cleared && !refunded:
		g.undoRefill(before, chunks)
	}
	return cleared
}

// undoRefill restores the levels and chunks from before an operation that has changed nothing, as the
// script does by not writing. Refunds depend on the time of the last charge.
func (g *groupState) undoRefill(states []bucket.State, chunks []chunk) {
	for i := range g.States {
		if g.refills(i) {
			g.States[i] = states[i]
		}
	}
	g.chunks = chunks
}

// prepare expires reservations and refills the limits up to now. It skips the refill if a may
// refund, because refunds need the time of the last charge. If a chunk has ended, it discards the
// headroom history, which does not cover that. It reports whether an expired hold was refunded.
func (g *groupState) prepare(now bucket.Instant, a *Ask) (refunded bool) {
	ended := slices.ContainsFunc(g.chunks, func(c chunk) bool { return c.ends <= now && c.cost > 0 })
	if ended || now-g.lastRefund >= pastTTL {
		g.pasts = nil
	}
	if ended {
		g.refill(now)
	}
	refunded = g.expireReservations(now)
	if a.Do != Refund && a.Do != Book && !(a.Do == Give && a.isHold()) {
		g.refill(now)
	}
	return refunded
}

// ceiling returns the level up to which limit i refills.
func (g *groupState) ceiling(i int) int64 {
	if g.Limits[i].Algorithm == bucket.Pacer {
		return -g.outstanding(i)
	}
	return g.Limits[i].Burst - g.outstanding(i)
}

// recordHeadroom adds the current headroom to the history, if there is one. It must be called
// before a level changes. If all limits are full, it discards the history, which is no longer
// needed.
func (g *groupState) recordHeadroom(now bucket.Instant) {
	if g.pasts == nil {
		return
	}
	missing := false
	for i, past := range g.pasts {
		if one := g.single(i); g.refills(i) {
			past.Note(&one, now, g.outstanding(i))
			s := slices.Clone(one.States)
			one.States = s
			one.RefillOne(0, now, g.outstanding(i))
			missing = missing || s[0].Tokens < g.ceiling(i)
		}
	}
	if !missing {
		g.pasts = nil
	}
}

// outstanding returns the tokens of limit i that are in chunks. Chunks do not affect windows.
func (g *groupState) outstanding(i int) (out int64) {
	if g.refills(i) {
		for _, c := range g.chunks {
			out += c.cost
		}
	}
	return out
}

// single returns a view of limit i as a group of its own.
func (g *groupState) single(i int) bucket.Group {
	return bucket.Group{Limits: g.Limits[i : i+1], States: g.States[i : i+1], Wall: g.Wall, Log: g.Log}
}

// refund refunds a check.
func (g *groupState) refund(now bucket.Instant, a *Ask) {
	g.refundAll(now, now-bucket.Instant(a.agoMicros())*bucket.Instant(time.Microsecond), a.Costs)
}

// refundAll refunds costs that were charged at the instant taken, to active and inactive limits.
func (g *groupState) refundAll(now, taken bucket.Instant, costs []int64) {
	g.inactive.FollowRefund(g.Limits, g.inactive.Refundable(g.Limits, costs, now, taken), now, taken)
	g.refundActive(now, taken, costs)
}

// refundActive is like refundAll, but leaves the inactive limits alone.
func (g *groupState) refundActive(now, taken bucket.Instant, costs []int64) {
	if taken < now && g.pasts == nil {
		g.newPasts()
	}
	g.lastRefund = now
	g.recordHeadroom(now)
	for i, c := range g.inactive.Refundable(g.Limits, costs, now, taken) {
		var past *bucket.Past
		if g.pasts != nil {
			past = g.pasts[i]
		}
		one := g.single(i)
		one.RefundTaken(now, taken, g.outstanding(i), c, nil, past)
	}
}

func (g *groupState) newPasts() {
	g.pasts = make([]*bucket.Past, len(g.Limits))
	for i := range g.pasts {
		g.pasts[i] = new(bucket.Past)
	}
}

// startPast starts the headroom history if there is none, even if all limits are full.
func (g *groupState) startPast(now bucket.Instant) {
	if g.pasts != nil {
		return
	}
	g.newPasts()
	for i, past := range g.pasts {
		if one := g.single(i); g.refills(i) {
			past.Note(&one, now, g.outstanding(i))
		}
	}
}

// take consumes the costs if all limits admit them, and reports whether it consumed anything.
func (g *groupState) take(now bucket.Instant, a *Ask, r *Reply) bool {
	if r.Decision, r.Which = g.LookEach(now, slices.Max(a.Costs), a.Costs); r.Decision.Allowed {
		g.beforeCharge(now, a, a.Costs)
		// so that the hold can be refunded in full
		g.recordHeadroom(now)
		if a.isHold() && g.maxRefillingCost(a.Costs) > 0 {
			if g.pasts == nil {
				g.lastRefund = 0
			}
			g.startPast(now)
			g.lastRefund = max(g.lastRefund, now-pastTTL+bucket.Instant(a.Hold.Truncate(time.Microsecond)))
		}
	}
	r.Decision, r.Which = g.TakeEach(now, slices.Max(a.Costs), a.Costs)
	if !r.Decision.Allowed {
		return false
	}
	g.markApplied(&a.Op)
	if cost := g.maxRefillingCost(a.Costs); a.Chunk >= time.Microsecond && cost > 0 {
		g.addChunk(chunk{chunkEnd(now, a.Chunk), cost})
	}
	return slices.Max(a.Costs) > 0
}

// costs returns a.Costs in the order of the stored limits, matched by tag. A Give or a Debit may
// name limits that no longer exist.
func (g *groupState) costs(a *Ask) []int64 {
	costs := make([]int64, len(g.Limits))
	for i := range g.Limits {
		if j := slices.IndexFunc(a.Limits, func(l bucket.Limit) bool { return l.Tag == g.Limits[i].Tag }); j >= 0 {
			costs[i] = a.Costs[j]
		}
	}
	return costs
}

// group returns the state of a's group, creating it if necessary. If a is a check, it also applies
// a's limits.
func (m *Memory) group(a *Ask, now bucket.Instant) *groupState {
	key := a.Key()
	g := m.groups[key]
	if g == nil {
		if m.groups == nil {
			m.groups = make(map[string]*groupState)
		}
		g = &groupState{
			Group:   bucket.Group{Limits: a.Limits, States: make([]bucket.State, len(a.Limits)), Log: new(bucket.Log)},
			clients: make(map[string]*appliedOps),
		}
		g.Start(now)
		m.groups[key] = g
	}
	// Such a settlement counts as a check.
	isCharge := a.Booking.Verb == booking.Settle && (a.Booking.Charge || g.reservations[a.Booking.Number] == nil)
	if a.Do != Debit && a.Do != Give && a.Do != Cancel && (a.Do != Book || a.isConditional() || isCharge) &&
		!slices.Equal(g.Limits, a.Limits) {
		g.prepare(now, &Ask{Do: Book}) // refund under the limits that were charged
		if a.Do == Book && a.Booking.Verb == booking.Settle {
			g.refundUnused(now, a)
		}
		g.applyLimits(a.Limits, now)
	}
	return g
}

// applyLimits replaces the group's limits and carries their usage over.
func (g *groupState) applyLimits(limits []bucket.Limit, now bucket.Instant) {
	limits = bucket.Skipping(limits, g.Limits, g.inactive.Limits)
	if slices.EqualFunc(g.Limits, limits, func(l, next bucket.Limit) bool {
		l.Skipped = next.Skipped
		return l == next.Draining(&l)
	}) {
		g.Limits = g.Draining(limits)
		return
	}
	from := make([]int, len(limits))
	for i, l := range limits {
		from[i] = slices.IndexFunc(g.Limits, func(old bucket.Limit) bool { return old.Tag == l.Tag })
	}
	g.refill(now)
	g.inactive.Keep(&g.Group, limits, now)
	g.Group = g.Rearranged(from, limits, make([]bucket.State, len(limits)), now)
	g.inactive.Resume(&g.Group, limits, from, 0)
	g.Adopt(g.Draining(limits), now)
	g.pasts = nil
}

// beforeCharge ends the draining of the limits that are about to be charged, and charges the inactive ones.
func (g *groupState) beforeCharge(now bucket.Instant, a *Ask, costs []int64) {
	g.inactive.Tidy(&g.Group, now)
	if a.Do == Debit || a.Do == Book && a.Booking.Verb == booking.Ask && !a.isConditional() {
		g.inactive.FollowDebit(g.Limits, costs, now)
	} else {
		g.inactive.Follow(g.Limits, costs, now)
	}
	asked := slices.Clone(g.Limits)
	for i := range asked {
		for _, l := range a.Limits {
			if l.Draining(&g.Limits[i]) == g.Limits[i] {
				asked[i] = l
			}
		}
	}
	limits := g.Charging(asked, now, 0, costs)
	g.undo = nil
	if limits == nil {
		return
	}
	before := bucket.Group{Limits: g.Limits, States: slices.Clone(g.States)}
	if a.isHold() {
		g.undo = &attempt{uint64(now), before}
	} else if a.Do == Book && a.isConditional() {
		g.undo = &attempt{a.Booking.Try, before}
	}
	g.Adopt(limits, now)
	g.pasts = nil
}

// resumeDraining resumes the draining that the attempt with the given ID has ended. The attempt's
// cost must already be refunded.
func (g *groupState) resumeDraining(now bucket.Instant, id uint64) {
	if g.undo == nil || g.undo.id != id || len(g.chunks) > 0 {
		return
	}
	if limits := g.ResumeDraining(&g.undo.before, now); limits != nil {
		g.Limits, g.pasts = limits, nil
	}
	g.undo = nil
}

// cancel marks the take of a Cancel as cancelled, and returns the Give that undoes what it has consumed.
func (g *groupState) cancel(now bucket.Instant, a *Ask) *Ask {
	give := *a
	give.Do = Give
	give.Hold = time.Microsecond
	give.Taken = now - bucket.Instant(a.agoMicros())*bucket.Instant(time.Microsecond)
	marks := 0
	if d := g.clients[a.Op.Asker]; d != nil {
		for _, number := range d.above {
			if number == a.Op.Number {
				marks++
			}
		}
	}
	if marks != 1 {
		give.Costs = make([]int64, len(a.Costs))
	}
	for range 2 - marks {
		g.markApplied(&a.Op)
	}
	return &give
}

func (g *groupState) isApplied(op *Op) bool {
	d := g.clients[op.Asker]
	return d != nil && (op.Number <= d.floor || slices.Contains(d.above, op.Number))
}

func (g *groupState) markApplied(op *Op) {
	if op.Asker == "" {
		return
	}
	d := g.clients[op.Asker]
	if d == nil {
		d = new(appliedOps)
		g.clients[op.Asker] = d
	}
	d.floor = max(d.floor, op.Floor)
	d.above = slices.DeleteFunc(append(d.above, op.Number), func(n uint64) bool { return n <= d.floor })
}

// refill advances the states to now. Tokens in unexpired chunks count against the burst.
func (g *groupState) refill(now bucket.Instant) {
	slices.SortFunc(g.chunks, func(a, b chunk) int { return cmp.Compare(a.ends, b.ends) })
	out := int64(0)
	for _, c := range g.chunks {
		out += c.cost
	}
	refill := func(at bucket.Instant) {
		for i := range g.Limits {
			if g.refills(i) {
				g.RefillOne(i, at, out)
			}
		}
	}
	for len(g.chunks) > 0 && g.chunks[0].ends <= now {
		refill(g.chunks[0].ends)
		out -= g.chunks[0].cost
		g.chunks = g.chunks[1:]
	}
	refill(now)
	for i := range g.Limits {
		if !g.refills(i) {
			g.RefillOne(i, now, 0)
		}
	}
}

// addChunk records c, merging it with a chunk that ends at the same time.
func (g *groupState) addChunk(c chunk) {
	for i := range g.chunks {
		if g.chunks[i].ends == c.ends {
			g.chunks[i].cost += c.cost
			return
		}
	}
	g.chunks = append(g.chunks, c)
}

// reduceChunk removes cost tokens from the chunk that ends at the given time. It reports false if
// the chunk has expired or has fewer tokens.
func (g *groupState) reduceChunk(now, ends bucket.Instant, cost int64) bool {
	for i := range g.chunks {
		if c := &g.chunks[i]; c.ends == ends && ends > now && c.cost >= cost {
			c.cost -= cost
			return true
		}
	}
	return false
}

// give returns unused tokens that were taken at a.Taken.
func (g *groupState) give(now bucket.Instant, a *Ask) {
	costs := g.inactive.Refundable(g.Limits, g.costs(a), now, a.Taken)
	g.inactive.FollowRefund(g.Limits, costs, now, a.Taken)
	inChunk := a.Chunk >= time.Microsecond && g.reduceChunk(now, chunkEnd(a.Taken, a.Chunk), g.maxRefillingCost(costs))
	for i, c := range costs {
		s := &g.States[i]
		if g.refills(i) && !inChunk {
			continue
		}
		switch l := &g.Limits[i]; l.Algorithm {
		case bucket.FixedWindow, bucket.CalendarWindow:
			if uint64(l.WindowAt(int64(a.Taken)).Index) != s.Frac {
				continue // the window has ended
			}
		case bucket.FirstHitWindow:
			if bucket.Instant(s.Frac) > a.Taken {
				continue
			}
		}
		g.Restore(i, c, a.Taken)
		if g.Limits[i].Algorithm == bucket.FirstHitWindow {
			s.Tokens = min(s.Tokens, g.Limits[i].Burst)
		}
		g.CapOne(i, 0)
	}
}

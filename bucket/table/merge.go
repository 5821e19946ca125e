package table

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A partition that is taken over continues from a copy. If a newer state of the former owner turns up
// later, the difference between that state and the copy is what the takeover has missed.

// SnapshotDurable returns the durable groups of a partition and their reservations, for Diff. It
// returns nil if there are no durable groups. wall is the wall time of now.
func (t *Table) SnapshotDurable(part int, now bucket.Instant, wall time.Time) []Batch {
	if !t.limits.Durable() {
		return nil
	}
	ids := t.IDs(part, nil)
	groups, _, count := t.ExportDurable(part, ids, now, nil, math.MaxInt)
	if count == 0 {
		return nil
	}
	p := &t.parts[part]
	p.mu.Lock()
	ids = slices.DeleteFunc(ids, func(id bucket.ID) bool {
		if !IsBooking(id) {
			return true
		}
		b := p.bookings().opened(id.Lo)
		return b != nil && !b.group.durable
	})
	p.mu.Unlock()
	reservations, _ := t.Export(part, ids, now, nil, math.MaxInt)
	return []Batch{{part, wall, slices.Clone(groups)}, {part, wall, reservations}}
}

// opened returns an open reservation, or nil. bs may be nil.
func (bs *bookings) opened(number uint64) *booked {
	if bs == nil {
		return nil
	}
	return bs.open[number]
}

// A Correction changes the usage of keys that have the same limits.
type Correction struct {
	Limits         []bucket.Limit
	Version, Entry uint64
	Keys           []KeyCorrection
}

// A KeyCorrection has the usage to add to each limit of a key. A negative cost is a refund.
type KeyCorrection struct {
	ID    bucket.ID
	Costs []int64
}

// A Repeat is a numbered operation that the new owner has applied. The former owner may have applied it
// too, because reservations and requests with an ID are sent again after a takeover.
type Repeat struct {
	ID     bucket.ID
	Limits []bucket.Limit
	Costs  []int64 // the total of each limit, negative for a refund
}

// A Divergence is two states of a partition, each as batches in the order of their wall times.
type Divergence struct {
	Before, After []Batch
	// Repeats, by number, are counted only once.
	Repeats map[uint64]Repeat
	// Shortfalls, by key, have what refunds at the new owner could not return (Table.Shortfall).
	Shortfalls map[bucket.ID]Repeat
	// OwnerLost leaves out the limits that TakenOver has refilled or emptied.
	OwnerLost bool
}

// Diff returns by how much the usage of durable limits at now is higher in d.After than in d.Before.
// It uses the table's limits and wall clock, and none of its groups. Records are left out (isRecord).
func (t *Table) Diff(d Divergence, now bucket.Instant, wall time.Time) ([]Correction, error) {
	both, err := New(2, math.MaxInt64/2, t.limits, Lending{})
	if err != nil {
		return nil, err
	}
	both.SetWall(t.wall.Load())
	for part, batches := range [][]Batch{d.Before, d.After} {
		defer both.Clear(part)
		for _, b := range batches {
			if err := both.Import(part, b.Blob, now-bucket.Instant(max(0, wall.Sub(b.Wall)))); err != nil {
				return nil, err
			}
		}
	}
	before, after := &both.parts[0], &both.parts[1]
	sums := make(usageSums)
	sums.addSlots(both, after, now, 1)
	sums.addSlots(both, before, now, -1)
	sums.omitReservations(before.bookings(), after.bookings(), d.Repeats, now)
	for id, r := range d.Shortfalls {
		if sum := sums[id]; sum != nil {
			missed := slices.Clone(sum.costs)
			sums.add(id, r.Limits, r.Costs, -1)
			for i := range missed { // a shortfall cancels only usage that was missed
				sum.costs[i] = max(sum.costs[i], min(missed[i], 0))
			}
		}
	}
	return sums.corrections(d.OwnerLost), nil
}

// Shortfall returns by how much a refund at now would exceed the usage of each limit of g, or nil if by
// nothing. Tokens that were taken in an earlier window, ago before now, do not count.
func (t *Table) Shortfall(part int, id bucket.ID, g *Group, now bucket.Instant, ago time.Duration, tokens int64, each []int64) []int64 {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	var room [MaxStates]bucket.State
	s, of, mine := t.peek(p, id, g, now, &room)
	clone := s.Clone()
	if mine {
		s.Drop()
	}
	clone.Refill(now, 0)
	usage, short := g.inOrderOf(of, clone.Usage(now)), allOf(g, tokens, each)
	unix := int64(now) + t.wall.Load()
	for i := range short {
		l := &g.limits[i]
		onClock := l.Algorithm == bucket.FixedWindow || l.Calendar != bucket.NoCalendar
		if short[i] = max(0, short[i]-usage[i]); ago >= l.Window() || onClock && l.WindowAt(unix) != l.WindowAt(unix-int64(ago)) {
			short[i] = 0
		}
	}
	if slices.Max(short) == 0 {
		return nil
	}
	return short
}

// isRecord reports whether a group stores a value rather than usage, so that two states of it do not add
// up: the counters of the Redis listener, and the untagged first-hit windows in which nodes keep a flag
// or a total.
func (g *Group) isRecord() bool {
	l := &g.limits[0]
	return g.isCells() || !g.tagged && l.Algorithm == bucket.FirstHitWindow && (l.Burst == 1 || l.Burst == bucket.MaxTokens)
}

// usageSums adds up usage by key.
type usageSums map[bucket.ID]*usageSum

type usageSum struct {
	group  *Group
	costs  []int64 // by limit of group
	leased bool    // tokens were out in the earlier state
}

// addSlots adds the usage of all durable groups, times sign. Nobody else uses the table.
func (s usageSums) addSlots(t *Table, p *partition, now bucket.Instant, sign int64) {
	p.eachSlot(func(w []uint64) {
		g, id := t.limits.at(unpack(w[2])), idOfSlot(w)
		if !g.durable || g.isRecord() {
			return
		}
		if s[id] == nil {
			s[id] = &usageSum{group: g, costs: make([]int64, len(g.limits))}
		}
		s[id].leased = sign < 0 && p.out(w) > 0
		t.refill(p, w, g, now)
		var room [MaxStates]bucket.State
		states := t.take(p, w, g, &room)
		states.Refill(now, 0)
		put(w, states.States)
		s.add(id, g.limits, states.Usage(now), sign)
	})
}

// add adds costs, times sign, to those limits of a key that continue the given ones.
func (s usageSums) add(id bucket.ID, limits []bucket.Limit, costs []int64, sign int64) {
	sum := s[id]
	if sum == nil {
		return
	}
	for j := range sum.costs {
		l := &sum.group.limits[j]
		for i := range limits {
			if limits[i].Tag == l.Tag && (l.Tag != 0 || i == j) && limits[i].IsKindOf(l) {
				sum.costs[j] += sign * costs[i]
				break
			}
		}
	}
}

// omitReservations takes out what reaches the new owner by another way: open reservations, which it
// charges in full when they are replayed or settled, and repeats. Either of before and after may be nil.
func (s usageSums) omitReservations(before, after *bookings, repeats map[uint64]Repeat, now bucket.Instant) {
	add := func(b *booked, sign int64) {
		if b != nil {
			s.add(b.id, b.group.limits, b.allIn(b.group), sign)
		}
	}
	if after != nil {
		for number, b := range after.open {
			if _, repeated := repeats[number]; repeated || !b.isCheck { // a check is never settled
				add(b, -1)
				add(before.opened(number), 1)
			}
		}
	}
	if before != nil {
		for number, b := range before.open {
			_, repeated := repeats[number]
			expired := b.gives() && b.ends <= now // the new owner has returned it
			if after.opened(number) == nil && (repeated || expired) {
				add(b, 1)
			}
		}
	}
	for number, r := range repeats {
		if after != nil && after.opened(number) == nil && after.done[number] != 0 && (before == nil || before.done[number] == 0) {
			s.add(r.ID, r.Limits, r.Costs, -1)
		}
	}
}

func (s usageSums) corrections(ownerLost bool) (all []Correction) {
	index := make(map[*Group]int)
	for id, sum := range s {
		g := sum.group
		for i, cost := range sum.costs {
			switch l := &g.limits[i]; {
			case !l.IsDurable(), ownerLost && l.OwnerLoss != bucket.LossReplica:
				cost = 0
			case cost < 0 && sum.leased: // the holder may have returned its lease to both owners
				cost = 0
			case cost < 0 && l.Algorithm <= bucket.Pacer: // usage is rounded up
				cost++
			}
			sum.costs[i] = cost
		}
		if !slices.ContainsFunc(sum.costs, func(cost int64) bool { return cost != 0 }) {
			continue
		}
		if _, ok := index[g]; !ok {
			index[g] = len(all)
			all = append(all, Correction{Limits: g.limits, Version: g.Version(), Entry: g.entry})
		}
		all[index[g]].Keys = append(all[index[g]].Keys, KeyCorrection{id, sum.costs})
	}
	return all
}

// Correct applies a correction to a partition, open or closed. Usage is charged in full, even beyond the
// limit. If some keys fail, the others are still corrected.
func (t *Table) Correct(part int, c Correction, now bucket.Instant) (failed error) {
	g, err := t.limits.InternFor(c.Limits, c.Version, c.Entry)
	if err != nil {
		return err
	}
	defer g.Release()
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	t.endReserve(p, now)
	for _, k := range c.Keys {
		if len(k.Costs) != len(g.limits) {
			failed = errors.New("a correction needs one cost for each limit")
			continue
		}
		charges, refunds := make([]int64, len(k.Costs)), make([]int64, len(k.Costs))
		for i, cost := range k.Costs {
			cost = min(max(cost, -bucket.MaxTokens), bucket.MaxTokens)
			charges[i], refunds[i] = max(cost, 0), max(-cost, 0)
		}
		if err := t.debit(p, k.ID, g, now, slices.Max(charges), charges); err != nil {
			failed = err
		}
		if most := slices.Max(refunds); most > 0 {
			if _, _, err := t.refund(p, k.ID, g, now, now, most, refunds, (*Group).settles, true); err != nil {
				failed = err
			}
		}
	}
	return failed
}

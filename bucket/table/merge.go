package table

import (
	"cmp"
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
	return t.snapshotDurable(part, t.IDs(part, nil), now, wall)
}

func (t *Table) snapshotDurable(part int, ids []bucket.ID, now bucket.Instant, wall time.Time) []Batch {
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
	// Numbers are those of the operations that the corrections of a Diff include, for whichever keys.
	Numbers []MergedNumber
}

// A KeyCorrection has the usage to add to each limit of a key. A negative cost is a refund. A
// counter has Cells instead, and the cost of a flag or total is its least value.
type KeyCorrection struct {
	ID    bucket.ID
	Costs []int64
	Cells *CellChange
}

// Cancel takes the costs of r out of the usage that k, one of the keys of c, adds. It lowers both in place,
// and neither below zero.
func (c *Correction) Cancel(k KeyCorrection, r Repeat) {
	for j := range k.Costs {
		if i := continued(r.Limits, &c.Limits[j], j); i >= 0 {
			both := max(0, min(k.Costs[j], r.Costs[i]))
			k.Costs[j], r.Costs[i] = k.Costs[j]-both, r.Costs[i]-both
		}
	}
}

// continued returns which of limits is continued by l, which has index j in its own group, or -1.
func continued(limits []bucket.Limit, l *bucket.Limit, j int) int {
	for i := range limits {
		if limits[i].Tag == l.Tag && (l.Tag != 0 || i == j) && limits[i].IsKindOf(l) {
			return i
		}
	}
	return -1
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
	// OwnerLost leaves out the limits that TakenOver has refilled or emptied.
	OwnerLost bool
}

// Diff returns by how much the usage of durable limits at now is higher in d.After than in d.Before.
// It uses the table's limits and wall clock, and none of its groups.
func (t *Table) Diff(d Divergence, now bucket.Instant, wall time.Time) ([]Correction, error) {
	both, err := t.scratch(now, wall, d.Before, d.After)
	if err != nil {
		return nil, err
	}
	defer both.clearAll()
	before, after := &both.parts[0], &both.parts[1]
	sums := make(usageSums)
	sums.addSlots(both, after, now, 1)
	sums.addSlots(both, before, now, -1)
	sums.omitReservations(before.bookings(), after.bookings(), d.Repeats, now)
	all := sums.corrections(d.OwnerLost)
	var age time.Duration
	if len(d.After) > 0 {
		age = max(0, wall.Sub(d.After[len(d.After)-1].Wall))
	}
	if cells := both.cellChanges(before, after, now, age); len(cells.Keys) > 0 {
		all = append(all, cells)
	}
	if numbers := mergedNumbers(before.bookings(), after.bookings(), d.Repeats, now); len(numbers) > 0 {
		all = append(all, Correction{Numbers: numbers})
	}
	return all, nil
}

// Amend returns a state with corrections applied, as SnapshotDurable would at now. Like Diff it uses none
// of the table's groups.
func (t *Table) Amend(state []Batch, corrections []Correction, now bucket.Instant, wall time.Time) ([]Batch, error) {
	one, err := t.scratch(now, wall, state)
	if err != nil {
		return nil, err
	}
	defer one.clearAll()
	for _, c := range corrections {
		err = errors.Join(err, one.Correct(0, c, now))
	}
	return one.SnapshotDurable(0, now, wall), err
}

// Without returns a state without some keys and their open reservations, as SnapshotDurable would at now.
// A state that cannot be read is returned as it is.
func (t *Table) Without(state []Batch, ids []bucket.ID, now bucket.Instant, wall time.Time) []Batch {
	one, err := t.scratch(now, wall, state)
	if err != nil {
		return state
	}
	defer one.clearAll()
	gone := make(map[bucket.ID]bool)
	for _, id := range ids {
		gone[id] = true
	}
	bs := one.parts[0].bookings()
	return one.snapshotDurable(0, slices.DeleteFunc(one.IDs(0, nil), func(id bucket.ID) bool {
		b := bs.opened(id.Lo)
		return gone[id] || IsBooking(id) && b != nil && gone[b.id]
	}), now, wall)
}

// scratch returns an unbounded table with one partition for each state. The caller clears it.
func (t *Table) scratch(now bucket.Instant, wall time.Time, states ...[]Batch) (*Table, error) {
	s, err := New(len(states), math.MaxInt64/2, t.limits, Lending{})
	if err != nil {
		return nil, err
	}
	s.SetWall(t.wall.Load())
	for part, batches := range states {
		for _, b := range batches {
			if err := s.Import(part, b.Blob, now-bucket.Instant(max(0, wall.Sub(b.Wall)))); err != nil {
				s.clearAll()
				return nil, err
			}
		}
	}
	return s, nil
}

func (t *Table) clearAll() {
	for part := range t.parts {
		t.Clear(part)
	}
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

// usageSums adds up usage by key.
type usageSums map[bucket.ID]*usageSum

type usageSum struct {
	group  *Group
	costs  []int64 // by limit of group
	value  int64   // of a record in the later state
	leased bool    // tokens were out in the earlier state
}

// addSlots adds the usage of all durable groups, times sign. Nobody else uses the table.
func (s usageSums) addSlots(t *Table, p *partition, now bucket.Instant, sign int64) {
	p.eachSlot(func(w []uint64) {
		g, id := t.limits.at(unpack(w[2])), idOfSlot(w)
		if !g.durable || g.isCells() && g.logs == 0 {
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
		usage := states.Usage(now)
		if s.add(id, g.limits, usage, sign); sign > 0 {
			s[id].value = usage[0]
		}
	})
}

// add adds costs, times sign, to those limits of a key that continue the given ones.
func (s usageSums) add(id bucket.ID, limits []bucket.Limit, costs []int64, sign int64) {
	sum := s[id]
	if sum == nil {
		return
	}
	for j := range sum.costs {
		if i := continued(limits, &sum.group.limits[j], j); i >= 0 {
			sum.costs[j] += sign * costs[i]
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
		if after.opened(number) == nil && after.includes(number) && !before.includes(number) {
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
			case g.isRecord():
				cost = sum.value * int64(btoi(cost > 0))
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
		all[index[g]].Keys = append(all[index[g]].Keys, KeyCorrection{ID: id, Costs: sum.costs})
	}
	return all
}

// Correct applies a correction to a partition, open or closed. Usage is charged in full, even beyond the
// limit. If some keys fail, the others are still corrected.
func (t *Table) Correct(part int, c Correction, now bucket.Instant) (failed error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range c.Numbers {
		t.bookingsIn(p).rememberMerged(n, now)
	}
	if len(c.Keys) == 0 {
		return nil
	}
	g, err := t.limits.InternFor(c.Limits, c.Version, c.Entry)
	if err != nil {
		return err
	}
	defer g.Release()
	t.endReserve(p, now)
	for _, k := range c.Keys {
		if g.isCells() {
			failed = cmp.Or(t.correctCells(p, k, g, now), failed)
			continue
		}
		if len(k.Costs) != len(g.limits) {
			failed = errors.New("a correction needs one cost for each limit")
			continue
		}
		if g.isRecord() {
			failed = cmp.Or(t.raiseRecord(p, k.ID, g, now, min(k.Costs[0], g.limits[0].Burst)), failed)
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

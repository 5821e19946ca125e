package table

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// booked is one reservation in one group.
type booked struct {
	id       bucket.ID // of the group
	group    *Group    // has the limits that cost and each are of; pinned
	cost     int64     // what is booked
	each     []int64   // the same for each limit, if they differ
	state    booking.State
	inFlight bool
	isCheck  bool           // of several keys, with a request ID: it takes the memory for IDs
	tries    []uint64       // attempts that rely on it
	raises   []raise        // the latest of them
	taken    bucket.Instant // when it was first booked
	ends     bucket.Instant // when it gives itself back
	until    bucket.Instant // when it can't be settled any more
}

// gives says whether the booking gives itself back at its end.
func (b *booked) gives() bool { return b.state == booking.Held || b.inFlight }

// ask notes what is asked for, but the cost.
func (b *booked) ask(r *booking.Request, now bucket.Instant) {
	b.state = max(b.state, r.State)
	b.ends = max(b.ends, now+bucket.Instant(r.Life))
	b.until = max(b.until, now+bucket.Instant(r.Valid))
	try := r.Try
	if len(b.tries) >= maxDistinctTries && !slices.Contains(b.tries, try) {
		try = 0
	}
	if !slices.Contains(b.tries, try) {
		b.tries = append(b.tries, try)
	}
}

// put notes that at least a cost is booked, in the limits of g.
func (b *booked) put(g *Group, cost int64, each []int64) {
	switch was := b.group; {
	case was == nil:
		g.Pin()
		b.group = g
	case was != g:
		next := b.groupWith(g, cost, each)
		if b.cost, b.each = b.in(next); next != g {
			g, each = next, next.inOrderOf(g, allOf(g, cost, each))
		}
		b.group = next
		was.Release()
	}
	if b.each == nil && len(each) == 0 {
		b.cost = max(b.cost, cost)
		return
	}
	all := allOf(g, b.cost, b.each)
	for i, cost := range allOf(g, cost, each) {
		all[i] = max(all[i], cost)
	}
	b.cost, b.each = slices.Max(all), all
}

// groupWith returns a pinned group in which a cost of g can be booked too. That is g, unless it lacks a
// limit of which something is booked: such a limit may be restored, and must not be charged again then.
func (b *booked) groupWith(g *Group, cost int64, each []int64) *Group {
	var limits []bucket.Limit
	for i, j := range g.from(b.group) {
		if j < 0 && g.tagged && (b.each == nil && b.cost > 0 || b.each != nil && b.each[i] > 0) {
			limits = append(limits, b.group.limits[i])
		}
	}
	if limits == nil {
		g.Pin()
		return g
	}
	booked := b.allIn(g)
	for j, cost := range allOf(g, cost, each) {
		if cost > 0 || booked[j] > 0 {
			limits = append(limits, g.limits[j])
		}
	}
	both, err := g.home.intern(limits[max(len(limits)-MaxStates, 0):], g.entry, origin{})
	if err != nil {
		panic(err) // they were interned before
	}
	return both
}

// in returns what is booked, in the limits of another group.
func (b *booked) in(g *Group) (cost int64, each []int64) {
	if b.group == g || b.group.inOrder(g) && len(b.group.limits) == len(g.limits) {
		return b.cost, b.each
	}
	all := b.allIn(g)
	return slices.Max(all), all
}

// allIn returns what is booked for each limit of a group, in a slice of its own.
func (b *booked) allIn(g *Group) []int64 {
	return g.inOrderOf(b.group, allOf(b.group, b.cost, b.each))
}

// amounts returns what is booked of the limits of g, and of others.
func (b *booked) amounts(g *Group) booking.Amounts {
	others, booked := make(map[uint64]int64), b.allIn(b.group)
	for i, j := range g.from(b.group) {
		if j < 0 {
			others[b.group.limits[i].Tag] = booked[i]
		}
	}
	return booking.AmountsWith(b.allIn(g), others)
}

// inOrderOf returns the costs of the limits of another group in the order of this one. It may change them in place.
func (g *Group) inOrderOf(of *Group, each []int64) []int64 {
	each = g.costs(of, each)
	if len(each) == len(g.limits) {
		return each
	}
	all := make([]int64, len(g.limits)) // those of groups without tags are told by their places
	copy(all, each)
	return all
}

// allOf returns a cost for each limit, in a slice of its own.
func allOf(g *Group, cost int64, each []int64) []int64 {
	if len(each) > 0 {
		return slices.Clone(each)
	}
	return slices.Repeat([]int64{cost}, len(g.limits))
}

// compare returns by how much a cost is more than what is booked, and by how much it is less.
func (b *booked) compare(g *Group, cost int64, each []int64) (more int64, moreEach []int64, less int64, lessEach []int64) {
	is, isEach := b.in(g)
	if len(each) == 1 && len(g.limits) == 1 { // it needs no slices
		cost, each = each[0], nil
	}
	if len(each) == 0 && isEach == nil {
		return max(cost-is, 0), nil, max(is-cost, 0), nil
	}
	moreEach, lessEach = allOf(g, cost, each), allOf(g, is, isEach)
	for i, was := range lessEach {
		moreEach[i], lessEach[i] = max(moreEach[i]-was, 0), max(was-moreEach[i], 0)
	}
	return slices.Max(moreEach), moreEach, slices.Max(lessEach), lessEach
}

// reduce notes that a part of what is booked has been refunded.
func (b *booked) reduce(g *Group, less int64, each []int64) {
	all := b.allIn(b.group)
	for i, less := range b.group.inOrderOf(g, allOf(g, less, each)) {
		all[i] -= less
	}
	b.cost, b.each = slices.Max(all), all
}

// keep returns a cost with what is booked for some limits.
func (b *booked) keep(g *Group, which uint16, cost int64, each []int64) (int64, []int64) {
	all := allOf(g, cost, each)
	is, isEach := b.in(g)
	for i, cost := range allOf(g, is, isEach) {
		if which&(1<<i) != 0 {
			all[i] = cost
		}
	}
	return slices.Max(all), all
}

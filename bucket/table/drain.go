package table

import (
	"cmp"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// A slot whose token buckets or pacers were lowered refers to a derived group, which has the new
// limits with the old rates (see bucket.Limit.Draining). All such slots share that group, so it
// takes no memory per key, and it is exported like any other group.

// drainsInto returns the limits that a slot with the limits of g gets when it is charged, or nil if
// it keeps them. An imported group has no target, and is recognized by comparing it with asked.
func (g *Group) drainsInto(asked *Group) *Group {
	if g.target != nil || g == asked {
		return g.target
	}
	isDraining := func(l, next bucket.Limit) bool { return l == next.Draining(&l) }
	if g.entry == asked.entry && g.Version() == asked.Version() && slices.EqualFunc(g.limits, asked.limits, isDraining) {
		return asked
	}
	return nil
}

// derive returns a pinned group with the given limits that stands in for g. It is distinct from a
// policy's group with the same numbers, whose version must not rise.
func (ls *Limits) derive(g *Group, limits []bucket.Limit) *Group {
	if slices.Equal(limits, g.limits) {
		g.Pin()
		return g
	}
	derived, err := ls.intern(limits, g.entry, origin{target: cmp.Or(g.target, g)})
	if err != nil {
		panic(err) // the limits are made of valid ones
	}
	return derived
}

// beforeTake ends the draining of a slot if a check against g is about to be admitted. cur is the
// slot's limits, and the result is its limits afterwards.
func (t *Table) beforeTake(
	p *partition, slot []uint64, cur, g *Group, now bucket.Instant, cost int64, perLimit []int64,
) *Group {
	if cur.drainsInto(g) == nil || len(perLimit) > 0 && len(perLimit) != len(g.limits) {
		return cur
	}
	t.refill(p, slot, cur, now)
	var buf [MaxStates]bucket.State
	s := t.loadGroup(p, slot, cur, &buf)
	if d, _ := s.LookEach(now, cost, cur.mapCosts(g, perLimit)); !d.Allowed {
		return cur
	}
	return t.beforeCharge(p, slot, cur, g, now, cost, perLimit)
}

// beforeCharge is beforeTake for a charge that cannot be denied. The slot has been refilled.
func (t *Table) beforeCharge(
	p *partition, slot []uint64, cur, g *Group, now bucket.Instant, cost int64, perLimit []int64,
) *Group {
	target := cur.drainsInto(g)
	if target == nil {
		return cur
	}
	var buf [MaxStates]bucket.State
	s := t.loadGroup(p, slot, cur, &buf)
	limits := s.Charging(target.limits, now, cost, cur.mapCosts(g, perLimit))
	if limits == nil {
		return cur
	}
	next := t.limits.derive(target, limits)
	defer next.Release()
	t.adopt(p, slot, cur, next, now)
	return next
}

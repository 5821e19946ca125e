package bucket

import (
	"math/bits"
	"slices"
)

// A lowered token bucket or pacer keeps its usage, which can be far above the new burst. At the
// new rate that usage could block the key for years, so it drains at the fastest rate that the key
// was checked against, until the key is charged while its usage is below the new burst.

// Draining returns the limit that applies to a key which had limit old and is checked against l.
// That is l with the rate of old if both are token buckets or pacers and old is faster, and
// otherwise l. Group.Charging ends it.
func (l Limit) Draining(old *Limit) Limit {
	if l.Algorithm == TokenBucket && l.Count == 0 && l.Burst == 0 && old.Count == 0 && old.IsDurable() {
		l.Durable = true // a lifetime allowance keeps its usage while the key is blocked
	}
	if l.Algorithm != old.Algorithm || !l.refills() || !old.isFaster(&l) {
		return l
	}
	l.Durable = l.IsDurable() || old.IsDurable() // the result's window does not reflect either limit
	if l.Algorithm == Pacer {
		if l.Count == 0 {
			return l
		}
		l.Burst, _ = l.maxBacklog() // the faster rate must not lengthen the queue
	}
	l.Count, l.Per = old.Count, old.Per
	return l
}

func (l *Limit) isFaster(other *Limit) bool {
	if l.Count == 0 || other.Count == 0 {
		return l.Count > 0
	}
	hi, lo := bits.Mul64(uint64(l.Count), uint64(other.Per))
	otherHi, otherLo := bits.Mul64(uint64(other.Count), uint64(l.Per))
	return hi > otherHi || hi == otherHi && lo > otherLo
}

// Charging returns the limits that g must adopt before it is charged at now, or nil if it keeps
// its own. The limits of g are what Draining returns for asked. costs has the cost of each limit,
// or is empty if all are charged cost.
func (g *Group) Charging(asked []Limit, now Instant, cost int64, costs []int64) (next []Limit) {
	for i := range g.Limits {
		if len(costs) > 0 {
			cost = costs[i]
		}
		l := &g.Limits[i]
		if cost == 0 || !l.refills() || *l == asked[i] || asked[i].Skipped {
			continue
		}
		deficit := g.States[i].refilledTo(l, l.ceiling(0), now).deficit(l.ceiling(0))
		if (State{Tokens: -l.Capacity()}).isBelow(deficit) { // usage is below the burst
			if next == nil {
				next = slices.Clone(g.Limits)
			}
			next[i] = asked[i]
		}
	}
	return next
}

// Draining returns Limit.Draining for each limit of next and that of g at the same index.
func (g *Group) Draining(next []Limit) []Limit {
	limits := slices.Clone(next)
	for i := range limits {
		limits[i] = limits[i].Draining(&g.Limits[i])
	}
	return limits
}

// ResumeDraining undoes Charging after the charge has been refunded, as when another key denied the
// request. before is the group as it was at the time of the charge, and g has no outstanding
// tokens. A limit that was charged by anything else in the meantime keeps its rate.
//
// It updates the states of g and returns their limits, or nil if nothing changes.
func (g *Group) ResumeDraining(before *Group, now Instant) (next []Limit) {
	for i := range min(len(g.Limits), len(before.Limits)) {
		l, old := &g.Limits[i], before.Limits[i]
		old.Skipped = l.Skipped
		if *l == old || l.Draining(&old) != old {
			continue
		}
		uncharged := before.States[i]
		uncharged.rescale(&old, l)
		if uncharged.refilledTo(l, l.ceiling(0), now) != g.States[i].refilledTo(l, l.ceiling(0), now) {
			continue
		}
		if next == nil {
			next = slices.Clone(g.Limits)
		}
		next[i], g.States[i] = old, before.States[i].refilledTo(&old, old.ceiling(0), now)
	}
	return next
}

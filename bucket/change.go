package bucket

import (
	"math/bits"
	"slices"
)

// Adopt replaces the group's limits at now with the same number of new ones, and keeps its usage: a
// smaller limit applies at once, and a larger one grants the difference. See Limit.Draining for the
// rate of a token bucket or pacer that is lowered.
//
// If the algorithm or the window changes, the usage is carried over as if it had been consumed at
// now, up to the new capacity.
func (g *Group) Adopt(limits []Limit, now Instant) {
	g.Refill(now, 0)
	for i := range limits {
		g.adopt(i, &limits[i], now)
	}
	g.Limits = limits
}

func (g *Group) adopt(i int, l *Limit, now Instant) {
	old, s := &g.Limits[i], &g.States[i]
	switch {
	case old.Algorithm == l.Algorithm && l.Algorithm == TokenBucket:
		s.Adopt(old, l, now)
	case old.Algorithm == l.Algorithm && l.Algorithm == Pacer:
		s.rescale(old, l)
	case old.sharesLog(l), old.sameWindows(l):
		s.Tokens += l.Burst - old.Burst
	default:
		used := g.used(i, now)
		if old.IsLogged() {
			g.Log.drop(s)
		}
		next := Group{[]Limit{*l}, g.States[i : i+1], g.Wall, g.Log}
		next.Start(now)
		next.charge(0, min(used, l.Capacity()))
	}
}

// Rearranged returns a group whose limit and state j are those of g at index from[j]. If from[j] is
// negative, it has limits[j] and a new state instead. No index may appear twice, and states that do
// not appear are dropped. The caller follows up with Adopt(limits). The new states are stored in
// buf, which must not overlap g.States.
func (g *Group) Rearranged(from []int, limits []Limit, buf []State, now Instant) Group {
	outstanding := Group{Limits: make([]Limit, len(limits)), States: buf[:len(limits)], Wall: g.Wall, Log: g.Log}
	for j, i := range from {
		if i >= 0 {
			outstanding.Limits[j], outstanding.States[j] = g.Limits[i], g.States[i]
		} else {
			outstanding.Limits[j] = limits[j]
			outstanding.start(j, now)
		}
	}
	for i := range g.States {
		if g.Limits[i].IsLogged() && !slices.Contains(from, i) {
			g.Log.drop(&g.States[i])
		}
	}
	return outstanding
}

// used returns the usage of limit i, rounded up. The state must be up to date.
func (g *Group) used(i int, now Instant) int64 {
	l, s := &g.Limits[i], g.States[i]
	if l.Algorithm == Pacer {
		return -s.Tokens
	}
	return l.Burst - s.Tokens
}

// IsKindOf reports whether next can continue the state of l without converting its usage. That
// requires the same algorithm and, for windows, the same boundaries.
func (l *Limit) IsKindOf(next *Limit) bool {
	return l.Algorithm == next.Algorithm && (l.Algorithm <= Pacer || l.sameWindows(next) || l.sharesLog(next))
}

// sharesLog reports whether both limits are sliding windows of the same length.
func (l *Limit) sharesLog(next *Limit) bool {
	return l.IsLogged() && next.IsLogged() && l.Per == next.Per
}

// sameWindows reports whether both limits reset at the same boundaries.
func (l *Limit) sameWindows(m *Limit) bool {
	return l.Algorithm > SlidingWindow && l.Algorithm == m.Algorithm && l.Per == m.Per &&
		l.Calendar == m.Calendar && l.Zone == m.Zone && l.Starts == m.Starts
}

// rescale converts the fractional token from the units of old to those of l, rounding down.
func (s *State) rescale(old, l *Limit) {
	if s.Frac != 0 && old.Per != l.Per {
		hi, lo := bits.Mul64(s.Frac, uint64(l.Per))
		s.Frac, _ = bits.Div64(hi, lo, uint64(old.Per)) // Frac < old.Per, so the quotient is below l.Per
	}
}

// Debit consumes tokens, from 0 to MaxTokens, from every limit at now, even if they are not
// available. It accounts for requests that were admitted while the group was unreachable. A limit's
// debt does not grow beyond its capacity. If costs is not empty, it gives the amount for each
// limit.
func (g *Group) Debit(now Instant, tokens int64, costs []int64) {
	g.Refill(now, 0)
	for i := range g.States {
		if len(costs) > 0 {
			tokens = costs[i]
		}
		g.charge(i, max(min(tokens, g.maxDebit(i)), 0))
	}
}

// Charge is Debit for usage that is known only afterwards, such as a settlement. It is charged in
// full, until a limit has a usage of MaxTokens.
func (g *Group) Charge(now Instant, tokens int64, costs []int64) {
	g.Refill(now, 0)
	for i := range g.States {
		if len(costs) > 0 {
			tokens = costs[i]
		}
		g.charge(i, max(min(tokens, MaxTokens-g.used(i, now)), 0))
	}
}

// maxDebit returns how much Debit may still consume from limit i.
func (g *Group) maxDebit(i int) int64 {
	l, s := &g.Limits[i], &g.States[i]
	if l.Algorithm == Pacer {
		return s.Tokens + 2*l.Capacity()
	}
	return s.Tokens + l.Burst
}

// Exhaust consumes all remaining tokens of limit i, which must be up to date.
func (g *Group) Exhaust(i int, now Instant) {
	g.charge(i, g.look(i, now, 0).Remaining)
	if s := &g.States[i]; g.Limits[i].Algorithm == TokenBucket && s.Tokens == 0 {
		s.Frac = 0
	}
}

// LowerTo consumes tokens from limit i, which must be up to date, until it has no more left than
// limit i of other.
func (g *Group) LowerTo(i int, other *Group, now Instant) {
	if excess := g.look(i, now, 0).Remaining - other.look(i, now, 0).Remaining; excess > 0 {
		g.charge(i, excess)
	}
}

// Renew resets the usage of limit i. Outstanding tokens still count against a leasable limit.
func (g *Group) Renew(i int, now Instant, outstanding int64) {
	if g.Limits[i].IsLogged() {
		g.Log.drop(&g.States[i])
	}
	g.start(i, now)
	if g.Limits[i].Algorithm.Lends() {
		g.States[i].Tokens -= outstanding
	}
}

// charge consumes tokens from limit i unconditionally. The state must be up to date.
func (g *Group) charge(i int, tokens int64) {
	l, s := &g.Limits[i], &g.States[i]
	switch {
	case l.IsLogged():
		g.Log.put(l, s, s.Last, tokens)
	case l.Algorithm == FirstHitWindow:
		s.spend(l, tokens)
	default:
		s.Tokens -= tokens
	}
}

package bucket

import (
	"math/bits"
	"slices"
	"time"
)

// A Group is the limits of one key and their states, in parallel slices. It is not safe for
// concurrent use.
type Group struct {
	Limits []Limit
	States []State
	// Wall is Unix time minus the Instant, in nanoseconds. Only fixed and calendar windows use it.
	Wall int64
	// Log stores the entries of the group's sliding windows. It may be nil if there are none.
	Log *Log
}

// Start initializes every state to that of a new key, without usage. It ignores the previous
// states.
func (g *Group) Start(now Instant) {
	for i := range g.States {
		g.start(i, now)
	}
}

func (g *Group) start(i int, now Instant) {
	l := &g.Limits[i]
	s := State{Tokens: l.Burst, Last: now}
	switch {
	case l.Algorithm == Pacer:
		s.Tokens = 0
	case l.Algorithm == FixedWindow || l.Algorithm == CalendarWindow:
		s.Frac = uint64(l.window(unix(now, g.Wall)).Index)
	}
	g.States[i] = s
}

// Drop frees the group's log entries. It must be called before a group with sliding windows is
// discarded.
func (g *Group) Drop() {
	for i := range g.States {
		if g.Limits[i].IsLogged() {
			g.Log.drop(&g.States[i])
		}
	}
}

// Take consumes cost, from 0 to MaxTokens, from all limits at now, or from none if any limit denies
// it.
//
// It returns the decision and index of the most restrictive limit. For a denial, that is the limit
// with the longest wait. For an admission, it is a quota that counts the request as overage, or
// else the limit that would be the first to deny repetitions of the request. RetryAfter of an
// admission is the longest wait that a pacer of the group imposes.
func (g *Group) Take(now Instant, cost int64) (d Decision, which int) {
	return g.TakeEach(now, cost, nil)
}

// Look is like Take but consumes nothing, so the decision describes the group as it is. Skipped
// limits are checked with a cost of 0.
func (g *Group) Look(now Instant, cost int64) (d Decision, which int) {
	var all verdict
	for i := range g.States {
		c := cost
		if g.Limits[i].Skipped {
			c = 0
		}
		g.lookInto(&all, i, now, c)
	}
	return all.result()
}

// TakeEach is like Take with a separate cost for each limit. If costs is empty, cost applies to
// all. A limit with a cost of 0 is reported only if all costs are 0.
func (g *Group) TakeEach(now Instant, cost int64, costs []int64) (d Decision, which int) {
	if len(costs) == 0 && g.allTokenBuckets() { // the common case
		return g.takeBuckets(now, cost)
	}
	g.Refill(now, 0) // a denial also advances Last
	if d, which = g.LookEach(now, cost, costs); !d.Allowed {
		return d, which
	}
	var all verdict
	for i := range g.States {
		c := cost
		if len(costs) > 0 {
			c = costs[i]
		}
		d := g.take(i, now, c)
		all.add(i, &g.Limits[i], c, d, g.Limits[i].IsOverage(d.Remaining))
	}
	return all.result()
}

func (g *Group) allTokenBuckets() bool {
	for i := range g.Limits {
		if g.Limits[i].Algorithm != TokenBucket {
			return false
		}
	}
	return true
}

// takeBuckets is the fast path of Take for token buckets. It computes a Decision only for the
// reported limit.
func (g *Group) takeBuckets(now Instant, cost int64) (d Decision, which int) {
	admits := true
	for i := range g.States {
		s := &g.States[i]
		*s = s.refilledTo(&g.Limits[i], g.Limits[i].Burst, now)
		admits = admits && (cost <= s.Tokens || cost == 0)
	}
	if !admits {
		return g.LookEach(now, cost, nil)
	}
	for i := range g.States {
		if g.States[i].Tokens -= cost; max(g.States[i].Tokens, 0) < max(g.States[which].Tokens, 0) {
			which = i
		}
	}
	s := &g.States[which]
	return Decision{Allowed: true, Remaining: max(s.Tokens, 0), ResetAfter: s.untilFull(&g.Limits[which])}, which
}

// LookEach is like Look with a separate cost for each limit. If costs is empty, cost applies to
// all.
func (g *Group) LookEach(now Instant, cost int64, costs []int64) (d Decision, which int) {
	var all verdict
	for i := range g.States {
		c := cost
		if len(costs) > 0 {
			c = costs[i]
		}
		g.lookInto(&all, i, now, c)
	}
	return all.result()
}

// lookInto checks limit i without consuming, and adds its decision to all.
func (g *Group) lookInto(all *verdict, i int, now Instant, cost int64) {
	l, d := &g.Limits[i], g.look(i, now, cost)
	all.add(i, l, cost, d, d.Allowed && max(d.Remaining-cost, 0) < l.Overage())
}

// A verdict combines the decisions of a group's limits by keeping the most restrictive one. The
// zero value is ready to use.
type verdict struct {
	Decision
	cost    int64
	wait    time.Duration // longest wait of any admission
	overage bool          // the chosen limit admits the cost as overage
	skipped bool          // the chosen limit is skipped and has no cost
	which   int           // index of the chosen limit plus one
}

// add includes the decision d of limit i.
func (a *verdict) add(i int, l *Limit, cost int64, d Decision, overage bool) {
	if d.Allowed {
		a.wait = max(a.wait, d.RetryAfter)
	}
	if skipped := l.Skipped && cost == 0; a.which == 0 || !skipped && (a.skipped || d.outranks(cost, overage, a)) {
		a.Decision = d
		a.cost = cost
		a.overage = overage
		a.skipped = skipped
		a.which = i + 1
	}
}

// result returns the group's decision and the index of the limit that it describes.
func (a *verdict) result() (Decision, int) {
	if a.Allowed {
		a.RetryAfter = a.wait
	}
	return a.Decision, a.which - 1
}

// outranks reports whether d, the decision for cost, is more restrictive than a. A denial outranks
// an admission. Among denials the longer wait wins, because it satisfies all limits. Among
// admissions a nonzero cost wins, then overage, and then the smaller ratio of remaining tokens to
// cost.
func (d *Decision) outranks(cost int64, overage bool, a *verdict) bool {
	switch {
	case d.Allowed != a.Allowed:
		return a.Allowed
	case !d.Allowed && d.Never() != a.Never():
		return d.Never()
	case !d.Allowed:
		return d.RetryAfter > a.RetryAfter
	case (cost == 0) != (a.cost == 0):
		return a.cost == 0
	case overage != a.overage:
		return overage
	case cost == a.cost:
		return d.Remaining < a.Remaining
	}
	hi, lo := bits.Mul64(uint64(d.Remaining), uint64(a.cost))
	otherHi, otherLo := bits.Mul64(uint64(a.Remaining), uint64(cost))
	return hi < otherHi || hi == otherHi && lo < otherLo
}

// take consumes cost from limit i. The caller has checked that it is available.
func (g *Group) take(i int, now Instant, cost int64) (d Decision) {
	l, s := &g.Limits[i], &g.States[i]
	switch l.Algorithm {
	case TokenBucket:
		*s, d = s.afterTake(l, now, cost)
	case Pacer:
		*s, d = s.takePaced(l, now, cost)
	case SlidingWindow:
		g.charge(i, cost)
		d = g.look(i, now, 0)
	default:
		var left time.Duration
		*s, left = s.advanceWindow(l, l.Burst, now, g.Wall)
		s.spend(l, cost)
		d = Decision{Allowed: true, Remaining: max(s.Tokens, 0), ResetAfter: s.untilReset(l, left)}
	}
	return d
}

// look returns the decision of limit i for cost, without changing its state.
func (g *Group) look(i int, now Instant, cost int64) (d Decision) {
	l, s := &g.Limits[i], g.States[i]
	switch l.Algorithm {
	case TokenBucket:
		d = s.Look(l, now, cost)
	case Pacer:
		s = s.refilledTo(l, 0, now)
		d = s.decidePaced(l, cost)
		d.ResetAfter = l.timeFor(uint64(-s.Tokens), s.Frac)
	case SlidingWindow:
		d = g.Log.look(l, s, now, cost)
	default:
		s, left := s.advanceWindow(l, l.Burst, now, g.Wall)
		d = s.decideWindow(l, left, cost)
		d.ResetAfter = s.untilReset(l, left)
	}
	return d
}

// Refill advances every state to now. A level rises to at most the burst minus the outstanding
// tokens, and is never lowered.
func (g *Group) Refill(now Instant, outstanding int64) {
	for i := range g.States {
		g.RefillOne(i, now, outstanding)
	}
}

// RefillOne is Refill for one limit.
func (g *Group) RefillOne(i int, now Instant, outstanding int64) {
	l, s := &g.Limits[i], &g.States[i]
	switch l.Algorithm {
	case TokenBucket:
		*s = s.refilledTo(l, l.Burst-outstanding, now)
	case Pacer: // held tokens stay at the head of the queue
		*s = s.refilledTo(l, -outstanding, now)
	case SlidingWindow:
		g.Log.expire(l, s, now)
	default:
		*s, _ = s.advanceWindow(l, l.Burst-outstanding, now, g.Wall)
	}
}

// IsNew reports whether the group has no usage at now and has seen no later instant. Such a group
// is equivalent to an unused one.
func (g *Group) IsNew(now Instant) bool {
	for i := range g.States {
		if g.States[i].Last > now || !g.isNew(i, now) {
			return false
		}
	}
	return true
}

func (g *Group) isNew(i int, now Instant) bool {
	l, s := &g.Limits[i], g.States[i]
	switch {
	case l.Algorithm == TokenBucket:
		return s.IsFull(l, now)
	case l.Algorithm == Pacer:
		return s.refilledTo(l, 0, now).Tokens == 0
	case l.IsLogged():
		return g.Log.untilEmpty(l, s, now) == 0
	default:
		s, _ = s.advanceWindow(l, l.Burst, now, g.Wall)
		return s.Tokens >= l.Burst
	}
}

// Clone returns a copy of g with its own states and log, for trying out changes.
func (g *Group) Clone() Group {
	c := Group{Limits: g.Limits, States: slices.Clone(g.States), Wall: g.Wall, Log: new(Log)}
	for i := range c.States {
		c.States[i] = g.copyState(i, c.Log)
	}
	return c
}

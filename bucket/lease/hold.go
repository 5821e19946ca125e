package lease

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A check of several keys is a two-phase commit: it holds its cost at every owner, and commits when
// all have agreed. Held tokens are outstanding until the hold is committed, released or expired. An
// expired hold counts as spent, because its commit may have been lost.

// HoldID identifies a hold. The node that coordinates the check chooses it, and never reuses it.
type HoldID struct{ Node, Number uint64 }

type hold struct {
	id      HoldID
	costs   []int64 // per limit
	cost    int64   // the largest of costs, which counts in Ledger.outstanding
	taken   bucket.Instant
	expires bucket.Instant
}

// Hold sets aside costs, one for each limit, and returns the same decision as TakeEach would.
// Repeating an id is allowed again, but holds nothing more. A life that is not positive, or invalid
// costs, are denied.
//
// life is how long the coordinator may commit, counted from when it first sent the request. The
// caller must have shortened it with HoldLife.
func (l *Ledger) Hold(
	g *bucket.Group, now bucket.Instant, id HoldID, life time.Duration, costs []int64,
) (d bucket.Decision, which int) {
	l.Refill(g, now)
	if l.findHold(id) >= 0 {
		return g.Look(now, 0)
	}
	if life <= 0 || len(costs) != len(g.States) || slices.Min(costs) < 0 {
		return d, 0
	}
	if d, which = g.TakeEach(now, 0, costs); !d.Allowed {
		return d, which
	}
	h := hold{id: id, costs: slices.Clone(costs), cost: slices.Max(costs), taken: now, expires: now + ownerTTL(life)}
	for _, s := range g.States { // a state that has seen a later instant records the cost then
		h.taken = max(h.taken, s.Last)
	}
	l.outstanding += h.cost
	l.holds = append(l.holds, h)
	l.noteExpiry(h.expires)
	return d, which
}

// HoldLife shortens life so that a hold or lease from now expires and burns before the group's next
// window boundary.
func HoldLife(g *bucket.Group, now bucket.Instant, life time.Duration) time.Duration {
	edge := g.Edge(now)
	return min(life, edge-edge/(driftDivisor+1)-1)
}

// Commit consumes the tokens of a hold. It returns false if the hold is unknown, as when it was
// released or has expired.
func (l *Ledger) Commit(g *bucket.Group, now bucket.Instant, id HoldID) bool {
	l.Refill(g, now)
	i := l.findHold(id)
	if i < 0 {
		return false
	}
	l.commitHold(g, now, i)
	return true
}

// PutBack releases a hold, and returns its tokens to the bucket. It returns false if the hold is
// unknown.
func (l *Ledger) PutBack(g *bucket.Group, now bucket.Instant, id HoldID) bool {
	l.Refill(g, now)
	i := l.findHold(id)
	if i < 0 {
		return false
	}
	for j, cost := range l.holds[i].costs {
		g.Restore(j, cost, l.holds[i].taken)
	}
	l.removeHold(i)
	return true
}

// Lent returns the outstanding tokens of leases alone. Unlike a hold, a lease counts equally
// against every limit.
func (l *Ledger) Lent() int64 {
	lent := l.outstanding
	for i := range l.holds {
		lent -= l.holds[i].cost
	}
	return lent
}

// OutOf returns the outstanding tokens of limit j. The limits of a group may count different units,
// so a hold counts against each with its cost for that limit.
func (l *Ledger) OutOf(j int) int64 {
	out := l.outstanding
	for i := range l.holds {
		out -= l.holds[i].cost - l.holds[i].costs[j]
	}
	return out
}

// Cap lowers each limit to at most its burst minus its outstanding tokens.
func (l *Ledger) Cap(g *bucket.Group) {
	for j := range g.States {
		g.CapOne(j, l.OutOf(j))
	}
}

// Refund calls refund, which returns tokens to g and treats held tokens as consumed. A refund may
// overtake the commit of its own check, so whatever it returns beyond the committed usage is
// subtracted from the holds, oldest first. The group must be up to date. lent is the number of
// tokens that refund regards as outstanding.
func (l *Ledger) Refund(g *bucket.Group, now bucket.Instant, lent int64, refund func()) {
	if len(l.holds) == 0 {
		refund()
		return
	}
	for i := range l.holds { // so that a sliding window has them all in its newest entry
		h := &l.holds[i]
		for j, cost := range h.costs {
			g.Settle(j, cost, h.taken, now)
		}
		h.taken = max(h.taken, now)
	}
	before := slices.Clone(g.States)
	refund()
	for j := range g.States {
		if g.States[j] != before[j] {
			held := l.OutOf(j) - l.Lent()
			l.shrinkHolds(j, held-g.StillHeld(j, held, lent))
		}
	}
}

// shrinkHolds subtracts tokens from the holds on limit j, oldest first.
func (l *Ledger) shrinkHolds(j int, tokens int64) {
	for i := 0; i < len(l.holds) && tokens > 0; i++ {
		h := &l.holds[i]
		less := min(tokens, h.costs[j])
		h.costs[j] -= less
		tokens -= less
		largest := slices.Max(h.costs)
		l.outstanding, h.cost = l.outstanding-h.cost+largest, largest
	}
}

func (l *Ledger) findHold(id HoldID) int {
	return slices.IndexFunc(l.holds, func(h hold) bool { return h.id == id })
}

// commitHold removes hold i, and counts its cost as consumed at now.
func (l *Ledger) commitHold(g *bucket.Group, now bucket.Instant, i int) {
	for j, cost := range l.holds[i].costs {
		g.Settle(j, cost, l.holds[i].taken, now)
	}
	l.removeHold(i)
}

func (l *Ledger) removeHold(i int) {
	l.outstanding -= l.holds[i].cost
	l.holds = slices.Delete(l.holds, i, i+1)
}

// A Pledge is the coordinator's view of a hold.
type Pledge struct {
	// Sent is when the hold was first requested.
	Sent bucket.Instant
	// Life is the lifetime that the owner granted.
	Life time.Duration
}

// Stands reports whether the coordinator may still commit at now.
func (p Pledge) Stands(now bucket.Instant) bool { return now < p.Sent+bucket.Instant(p.Life) }

// A settlement records an applied call of Settle, to make it idempotent.
type settlement struct {
	id      HoldID
	expires bucket.Instant
}

// Settle corrects the estimated cost of an admitted check: it refunds tokens to every limit, or
// charges them if negative. Tokens that were reported as spent come back only this way, never into
// a holder. The id is remembered for keep, and Settle returns false if it was already applied.
func (l *Ledger) Settle(g *bucket.Group, now bucket.Instant, id HoldID, tokens int64, keep time.Duration) bool {
	l.Refill(g, now)
	l.settled = slices.DeleteFunc(l.settled, func(s settlement) bool { return s.expires <= now })
	if slices.ContainsFunc(l.settled, func(s settlement) bool { return s.id == id }) {
		return false
	}
	l.settled = append(l.settled, settlement{id, now + bucket.Instant(keep)})
	for j := range g.States {
		s := &g.States[j]
		if room := g.Limits[j].Burst - l.outstanding - s.Tokens; tokens < room {
			s.Tokens += tokens
		} else if room >= 0 {
			s.Tokens, s.Frac = s.Tokens+room, 0
		}
	}
	return true
}

func (l *Ledger) hasSettlements(now bucket.Instant) bool {
	return slices.ContainsFunc(l.settled, func(s settlement) bool { return s.expires > now })
}

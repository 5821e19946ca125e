package bucket

import (
	"slices"
	"unsafe"
)

// Past is the history that makes late refunds accurate. For each token bucket and pacer of a group,
// it records the smallest deficit (the distance from a full bucket) since each of several instants.
// Only groups that receive refunds need one. The zero Past is ready to use.
//
// The caller stores it with the group, and calls Note before tokens are consumed, leased or held.
// The caller must discard it when the limits change, and when outstanding tokens are written off,
// because it is unknown when those were spent.
type Past struct {
	limits []steps // indexed like Group.Limits
}

// steps is the history of one limit, oldest first. Each step is a State whose Last is an instant at
// which tokens were consumed, and whose level is the negated smallest deficit since then. Later
// steps have larger deficits. At maxSteps, the two closest steps are merged, keeping the smaller
// deficit.
type steps []State

// maxSteps bounds the length of a limit's history.
const maxSteps = 32

// unknownLevel is the level of the newest step, for which no deficit has been observed yet. It is
// below every real level.
const unknownLevel = -1 << 62

// Note records the group's deficits at now, given the number of outstanding tokens. It does nothing
// if p is nil.
func (p *Past) Note(g *Group, now Instant, outstanding int64) {
	if p == nil {
		return
	}
	if len(p.limits) != len(g.Limits) {
		p.limits = make([]steps, len(g.Limits))
	}
	for i := range g.Limits {
		if l := &g.Limits[i]; l.refills() {
			ceiling := l.ceiling(outstanding)
			p.limits[i].record(g.States[i].refilledTo(l, ceiling, now).deficit(ceiling), now)
		}
	}
}

// Bytes returns the memory that p uses.
func (p *Past) Bytes() int64 {
	n := int64(unsafe.Sizeof(*p))
	for _, s := range p.limits {
		n += int64(unsafe.Sizeof(s)) + int64(cap(s))*int64(unsafe.Sizeof(State{}))
	}
	return n
}

func (p *Past) steps(i int) *steps {
	if p == nil {
		return nil
	}
	return &p.limits[i]
}

// record lowers the steps to the deficit observed at now, and starts a new step.
func (s *steps) record(deficit State, now Instant) {
	all := *s
	if n := len(all); n > 0 && all[n-1].Last >= now {
		return // nothing has refilled since the last step
	}
	if i := slices.IndexFunc(all, func(step State) bool { return !deficit.isBelow(step) }); i >= 0 {
		deficit.Last = all[i].Last
		all = append(all[:i], deficit)
	}
	if len(all) == maxSteps {
		closest := 1
		for i := 2; i < len(all); i++ {
			if all[i-1].Tokens-all[i].Tokens < all[closest-1].Tokens-all[closest].Tokens {
				closest = i
			}
		}
		all = slices.Delete(all, closest, closest+1)
	}
	*s = append(all, State{Tokens: unknownLevel, Last: now})
}

// refundable returns, as a negative level, how much of the tokens consumed at or after taken can
// safely be refunded. Each step yields a safe amount: the part that had not refilled by that step,
// capped by the smallest deficit since. The result is the largest of them.
func (s *steps) refundable(l *Limit, tokens int64, taken Instant) (best State) {
	for _, step := range *s {
		best = lower(best, higher(step, remainingDeficit(l, tokens, taken, step.Last)))
	}
	return best
}

// refunded updates the history after a refund of tokens that were consumed at or after taken. The
// deficits since then shrink by the refund, and those of earlier steps are capped to match.
func (s *steps) refunded(l *Limit, refund State, taken Instant) {
	all := *s
	from := 0
	for taken != justNow && from+1 < len(all) && all[from+1].Last <= taken {
		from++
	}
	for i := from; i < len(all); i++ {
		if all[i].Tokens == unknownLevel {
			continue
		}
		if all[i] = all[i].minus(l, refund); all[i].Tokens >= 0 {
			all[i] = State{Last: all[i].Last}
		}
	}
	for i := range from {
		if all[i].isBelow(all[from]) {
			all[i].Tokens, all[i].Frac = all[from].Tokens, all[from].Frac
		}
	}
}

// refills reports whether l refills continuously, as token buckets and pacers do.
func (l *Limit) refills() bool { return l.Algorithm <= Pacer }

// ceiling returns the level at which refill stops, given the number of outstanding tokens.
func (l *Limit) ceiling(outstanding int64) int64 {
	if l.Algorithm == Pacer {
		return -outstanding
	}
	return l.Burst - outstanding
}

// remainingDeficit returns the deficit at instant at of a bucket that was full until tokens were
// consumed from it at taken.
func remainingDeficit(l *Limit, tokens int64, taken, at Instant) State {
	return State{Tokens: -tokens, Last: taken}.refilledTo(l, 0, at)
}

// deficit returns how far s is below ceiling, as a level that is negative or zero.
func (s State) deficit(ceiling int64) State {
	if s.Tokens >= ceiling {
		return State{}
	}
	s.Tokens -= ceiling
	return s
}

// minus returns s with the level of t subtracted.
func (s State) minus(l *Limit, t State) State {
	s.Tokens -= t.Tokens
	if s.Frac < t.Frac {
		s.Tokens--
		s.Frac += uint64(l.Per)
	}
	s.Frac -= t.Frac
	return s
}

// isBelow reports whether s has a lower level than t.
func (s State) isBelow(t State) bool {
	return s.Tokens < t.Tokens || s.Tokens == t.Tokens && s.Frac < t.Frac
}

func lower(s, t State) State {
	if t.isBelow(s) {
		return t
	}
	return s
}

func higher(s, t State) State {
	if s.isBelow(t) {
		return t
	}
	return s
}

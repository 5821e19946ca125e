package bucket

import "math"

// A refund restores the level that the bucket would have now if the tokens had never been consumed.
// With those tokens, the bucket might have been full at some point, and would have lost the refill
// after that. So a refund is capped by the bucket's smallest deficit since the tokens were
// consumed. A window refunds the tokens that it still counts.

// Refund is RefundTaken for tokens that were consumed just now. No limit gets back more than its
// usage, excluding outstanding tokens.
func (g *Group) Refund(now Instant, outstanding, tokens int64, costs []int64) {
	g.RefundTaken(now, justNow, outstanding, tokens, costs, nil)
}

// RefundTaken returns tokens, from 0 to MaxTokens, to every limit at now. They were consumed at
// taken, for a request that was not served. If taken is too early, the refund is smaller, never
// larger. If it is not before now, the tokens count as consumed just now.
//
// outstanding is the number of leased or held tokens, which may still be spent and are not
// refunded. If costs is not empty, it gives the amount for each limit. past is the group's history.
// If it is nil, a token bucket or pacer gets back the tokens minus the refill between taken and its
// last use.
//
// Refunding the first request of a first-hit window does not move the window. Such a window also
// refunds tokens consumed up to a second before it started, which may belong to its first request.
func (g *Group) RefundTaken(now, taken Instant, outstanding, tokens int64, costs []int64, past *Past) {
	if taken >= now {
		taken = justNow
	}
	past.Note(g, now, outstanding)
	for i := range g.States {
		if len(costs) > 0 {
			tokens = costs[i]
		}
		seen := g.States[i].Last
		g.RefillOne(i, now, outstanding)
		g.refund(i, tokens, outstanding, taken, seen, past)
	}
}

// RefundOne is Refund for limit i, which must be up to date.
func (g *Group) RefundOne(i int, tokens, outstanding int64) {
	g.refund(i, tokens, outstanding, justNow, justNow, nil)
}

// justNow is the value of taken for tokens that were consumed just now. It is later than any
// instant.
const justNow = Instant(math.MaxInt64)

// refund returns tokens to limit i, which must be up to date. seen is the limit's last use: since
// then, no tokens were consumed and no lease or hold has ended.
func (g *Group) refund(i int, tokens, outstanding int64, taken, seen Instant, past *Past) {
	l, s := &g.Limits[i], &g.States[i]
	switch {
	case l.refills():
		s.refund(l, l.ceiling(outstanding), tokens, taken, seen, past.steps(i))
	case taken != justNow && !g.stillCounts(i, taken):
	case l.IsLogged():
		g.Log.refund(s, min(tokens, l.Burst-s.Tokens-outstanding), taken)
	default:
		if ceiling := l.Burst - outstanding; s.Tokens < ceiling {
			s.Tokens += min(tokens, ceiling-s.Tokens)
		}
	}
}

// stillCounts reports whether window i, which must be up to date, still counts tokens consumed at
// taken.
func (g *Group) stillCounts(i int, taken Instant) bool {
	l, s := &g.Limits[i], &g.States[i]
	switch {
	case l.IsLogged():
		return !expired(l, taken, s.Last)
	case l.Algorithm == FirstHitWindow:
		return taken >= Instant(s.Frac) || uint64(s.Frac)-uint64(taken) <= uint64(l.sendSlack())
	}
	return l.window(unix(taken, g.Wall)).Index >= int64(s.Frac)
}

// sendSlack returns how far the first request of a first-hit window may appear to precede the
// window, because callers report when they sent a request.
func (l *Limit) sendSlack() Instant { return min(Instant(l.Per)/64, 1e9) }

// refund returns tokens to a token bucket or pacer that is full at ceiling.
func (s *State) refund(l *Limit, ceiling, tokens int64, taken, seen Instant, steps *steps) {
	deficit := s.deficit(ceiling)
	refund := higher(deficit, remainingDeficit(l, tokens, taken, seen))
	if steps != nil {
		refund = lower(refund, higher(deficit, steps.refundable(l, tokens, taken)))
		steps.refunded(l, refund, taken)
	}
	*s = s.minus(l, refund)
}

// refund removes tokens from a window's entries. It starts with the oldest entry at or after taken.
// If those entries have too few tokens, the rest comes from the newest entries before taken.
func (g *Log) refund(s *State, tokens int64, taken Instant) {
	keep, total := int64(0), int64(0)
	for at, cost := range g.all(*s) {
		total += cost
		if at < taken {
			keep += cost
		}
	}
	tokens = min(tokens, total)
	keep = min(keep, total-tokens)
	for prev := uint32(s.Frac); tokens > 0; {
		i := g.entries[prev-1].next
		cost := g.cost(i)
		kept := min(keep, cost)
		refunded := min(tokens, cost-kept)
		keep, tokens = keep-kept, tokens-refunded
		if g.subtract(s, prev, i, refunded) {
			prev = i
		}
	}
}

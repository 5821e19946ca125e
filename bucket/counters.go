package bucket

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// counters approximates a sliding window by the usage of the current period, which began at start,
// and of the previous one, which is assumed to be evenly spread. Windows above MaxLogged have this
// form on disk and on the wire, and older versions also use it in memory.
//
// Converting between a log and counters never reduces usage, but may delay its expiry by up to a
// window. For evenly spread traffic this costs less than a tenth of the limit.
type counters struct {
	current, previous int64
	start             Instant
}

func (c counters) append(b []byte, now Instant) []byte {
	b = binary.AppendUvarint(b, uint64(c.current))
	b = binary.AppendUvarint(b, uint64(c.previous))
	return binary.AppendUvarint(b, ago(c.start, now))
}

// used returns the usage that still counts at the given instant, rounded up.
func (c counters) used(l *Limit, at Instant) int64 {
	elapsed, per := uint64(0), uint64(l.Per)
	if at > c.start {
		elapsed = uint64(at) - uint64(c.start)
	}
	switch {
	case elapsed < per:
		return c.current + fractionOf(c.previous, per-elapsed, per)
	case elapsed-per < per:
		return fractionOf(c.current, per-(elapsed-per), per)
	}
	return 0
}

// fractionOf returns tokens*part/whole, rounded up.
func fractionOf(tokens int64, part, whole uint64) int64 {
	hi, lo := bits.Mul64(uint64(tokens), part)
	q, r := bits.Div64(hi, lo, whole) // part <= whole, so the quotient is at most tokens
	if r != 0 {
		q++
	}
	return int64(q)
}

// addCounters fills an empty window with entries whose usage is never below that of c. All of them
// expire within one window from now, because all usage in c was admitted before now.
func (g *Log) addCounters(l *Limit, s *State, c counters, now Instant) {
	used := c.used(l, now)
	for i := int64(1); i <= entriesInWindow && used > 0; i++ {
		ends := Instant(l.Per)/entriesInWindow*Instant(i) + Instant(l.Per)%entriesInWindow*Instant(i)/entriesInWindow
		left := int64(0)
		if i < entriesInWindow {
			left = c.used(l, addInstant(now, ends))
		}
		g.add(s, addInstant(now, ends-Instant(l.Per)), used-left)
		used = left
	}
}

// addInstant returns at+by, saturating on overflow.
func addInstant(at, by Instant) Instant {
	switch sum := at + by; {
	case by > 0 && sum < at:
		return math.MaxInt64
	case by < 0 && sum > at:
		return math.MinInt64
	default:
		return sum
	}
}

// counters converts a log to counters that start at now, and whose usage is never below that of the
// log. Among the candidates it picks the one with the least usage over time.
func (g *Log) counters(l *Limit, s State, now Instant) counters {
	best, lowest := counters{start: now}, uint64(math.MaxUint64)
	total := l.Burst - s.Tokens
	try := func(c int64) {
		previous, ok := g.minPrevious(l, s, now, c)
		// The current counter applies in full for one window and fades during the next. The
		// previous counter only fades, so it weighs a third as much.
		if sum := 3*uint64(c) + uint64(previous); ok && sum < lowest {
			best.current = c
			best.previous = previous
			lowest = sum
		}
	}
	try(0)
	left := total
	for _, tokens := range g.all(s) {
		try(left)
		left -= tokens
	}
	return best
}

// minPrevious returns the smallest previous counter that covers the log together with the given
// current counter. It returns false if no value in range does.
func (g *Log) minPrevious(l *Limit, s State, now Instant, current int64) (previous int64, ok bool) {
	left := l.Burst - s.Tokens
	for at, tokens := range g.all(s) {
		if left <= current {
			break
		}
		ends := min(untilExpiry(l, at, now), l.Per) // the entry was admitted no later than now
		hi, lo := bits.Mul64(uint64(left-current), uint64(l.Per))
		if hi >= uint64(l.Per-ends) {
			return 0, false
		}
		q, r := bits.Div64(hi, lo, uint64(l.Per-ends))
		if r != 0 {
			q++
		}
		if q > 2*MaxTokens {
			return 0, false
		}
		previous = max(previous, int64(q))
		left -= tokens
	}
	return previous, true
}

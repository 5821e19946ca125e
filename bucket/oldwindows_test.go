package bucket

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// AppendCounters encodes a sliding window above MaxLogged as releases up to 0.5 do.
func (g *Group) AppendCounters(b []byte, i int, now Instant) []byte {
	return g.Log.counters(&g.Limits[i], g.States[i], now).append(b, now)
}

func (c counters) append(b []byte, now Instant) []byte {
	b = binary.AppendUvarint(b, uint64(c.current))
	b = binary.AppendUvarint(b, uint64(c.previous))
	return binary.AppendUvarint(b, ago(c.start, now))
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

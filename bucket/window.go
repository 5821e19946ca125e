package bucket

import (
	"math"
	"time"
)

// A Window is one period of a limit that resets at the same time for all keys, such as on the hour
// or on the first of the month. The windows of a period partition Unix time.
type Window struct {
	// Index identifies the window, and is higher for later windows. For days and longer periods it
	// is derived from the date, so nodes agree on it even if their time zone databases differ.
	Index int64
	// Start is inclusive and End is exclusive, both in nanoseconds of Unix time. They saturate at
	// the bounds of int64, the years 1678 and 2262.
	Start, End int64
}

// AlignedWindow returns the window of length per that contains the given Unix time. Windows start
// at multiples of per, so hourly windows start on the hour in UTC. per must be positive.
func AlignedWindow(unix int64, per time.Duration) Window {
	p := int64(per)
	i := unix / p
	if unix%p < 0 {
		i--
	}
	w := Window{Index: i, Start: math.MinInt64, End: math.MaxInt64}
	// i*p may overflow, but the difference then wraps back to the right value.
	if into := unix - i*p; unix >= math.MinInt64+into {
		w.Start = unix - into
	}
	if left := p - (unix - i*p); unix <= math.MaxInt64-left {
		w.End = unix + left
	}
	return w
}

// Fixed, first-hit and calendar windows reset their count at a boundary. In their State, Tokens is
// what the window can still admit, which may be negative after the limit was lowered. Frac
// identifies the window: it is the Window.Index of a fixed or calendar window, and the start of a
// first-hit window (meaningless while that has no usage). Windows are reset lazily, on the next
// access.

// window returns the window of a fixed or calendar limit that contains the given Unix time.
func (l *Limit) window(unix int64) Window {
	if l.Algorithm == FixedWindow {
		return AlignedWindow(unix, l.Per)
	}
	a, err := zoneCache(l.Zone)
	if err != nil { // unreachable for a valid limit
		a, _ = zoneCache("")
	}
	if l.Starts > 1 {
		return a.month(l.Starts, unix)
	}
	return a.window(l.Calendar, unix)
}

// WindowAt returns the window that contains the given Unix time, in nanoseconds. l must be a valid
// fixed or calendar limit.
func (l *Limit) WindowAt(unix int64) Window { return l.window(unix) }

// unix converts an instant to Unix time, saturating at the bounds of int64.
func unix(now Instant, wall int64) int64 {
	sum := int64(now) + wall
	switch {
	case wall > 0 && sum < int64(now):
		return math.MaxInt64
	case wall < 0 && sum > int64(now):
		return math.MinInt64
	}
	return sum
}

// advanceWindow returns the state advanced to now, and the time left in its window. A new window
// starts with capacity tokens.
//
// If the wall clock has stepped back into the previous window, the state stays in the later one, so
// that nothing is admitted twice. A larger step means that the clock was wrong before, and the
// usage moves to the current window.
func (s State) advanceWindow(l *Limit, capacity int64, now Instant, wall int64) (State, time.Duration) {
	s.Last = max(s.Last, now)
	if l.Algorithm == FirstHitWindow {
		return s.advanceFirstHit(l, capacity)
	}
	at := unix(s.Last, wall)
	w := l.window(at)
	switch stored := int64(s.Frac); {
	case stored < w.Index:
		s.Tokens, s.Frac = capacity, uint64(w.Index)
	case stored > w.Index:
		next := l.window(w.End)
		if stored == next.Index {
			return s, between(at, next.End)
		}
		s.Frac = uint64(w.Index)
	}
	return s, between(at, w.End)
}

// between returns the time from one Unix time to a later one, saturating on overflow.
func between(from, to int64) time.Duration {
	if d := to - from; d >= 0 {
		return time.Duration(d)
	}
	return math.MaxInt64
}

// advanceFirstHit is advanceWindow for a first-hit window whose Last is already updated.
func (s State) advanceFirstHit(l *Limit, capacity int64) (State, time.Duration) {
	if s.Tokens >= l.Burst {
		return s, l.Per
	}
	start := Instant(s.Frac)
	elapsed := uint64(s.Last) - uint64(start) // exact even where the difference would overflow
	if s.Last >= start && elapsed >= uint64(l.Per) {
		s.Tokens = capacity
		return s, l.Per
	}
	if s.Last < start {
		elapsed = 0
	}
	return s, l.Per - time.Duration(elapsed)
}

// spend consumes tokens from an up-to-date window. The first usage starts a first-hit window.
func (s *State) spend(l *Limit, tokens int64) {
	if tokens > 0 && l.Algorithm == FirstHitWindow && s.Tokens >= l.Burst {
		s.Frac = uint64(s.Last)
	}
	s.Tokens -= tokens
}

// decideWindow returns the decision for a window that ends after left. The caller sets ResetAfter.
func (s State) decideWindow(l *Limit, left time.Duration, cost int64) Decision {
	d := Decision{Remaining: max(s.Tokens, 0)}
	switch {
	case cost <= s.Tokens || cost == 0:
		d.Allowed = true
	case cost <= l.Burst:
		d.RetryAfter = left
	}
	return d
}

// untilReset returns the ResetAfter of a window that ends after left.
func (s State) untilReset(l *Limit, left time.Duration) time.Duration {
	if s.Tokens >= l.Burst {
		return 0
	}
	return left
}

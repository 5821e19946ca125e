package bucket

import (
	"iter"
	"math"
	"time"
)

// A Log stores the admissions of many sliding windows in one array, which has no pointers for the
// garbage collector to scan. The zero Log is empty. It is not safe for concurrent use.
//
// In the State of a sliding window, Tokens is what the window can still admit as of Last, and Frac
// is the 1-based index of its newest entry, or 0 if it has none. The State owns its entries: call
// Group.Drop before discarding it, and do not use more than one copy of it.
type Log struct {
	// Bounded keeps a full Log from growing for windows above MaxLogged. Such a window then adds to
	// its newest entry, whose tokens expire later as a result.
	Bounded bool

	entries []logEntry
	free    uint32 // 1-based head of the free list
	used    int
	high    map[uint32]uint32 // upper halves of costs that exceed 32 bits, by entry index
}

// A logEntry records admissions of one window. The entries of a window form a circular list, in
// which the newest links to the oldest.
type logEntry struct {
	at   Instant // latest instant that the entry covers
	cost uint32  // lower 32 bits
	next uint32  // 1-based index of the next newer entry, or of the next free one
}

// LogEntryBytes is the size of a Log entry in memory.
const LogEntryBytes = 16

// Used returns the number of entries in use. An entry of 2^32 tokens or more needs twice the
// memory, and counts twice.
func (g *Log) Used() int { return g.used + len(g.high) }

// Size returns the number of allocated entries.
func (g *Log) Size() int { return len(g.entries) + len(g.high) }

// Grow allocates additional entries. A Log also grows by itself when it is full.
func (g *Log) Grow(entries int) {
	grown := make([]logEntry, len(g.entries)+entries)
	copy(grown, g.entries)
	for i := len(g.entries); i < len(grown); i++ {
		grown[i].next, g.free = g.free, uint32(i)+1
	}
	g.entries = grown
}

// put records the admission of tokens, from 0 to 2*MaxTokens, at now, which must not precede
// earlier calls. The tokens are added to the newest entry if it still covers now.
func (g *Log) put(l *Limit, s *State, now Instant, tokens int64) {
	newest := uint32(s.Frac)
	switch {
	case tokens == 0:
		return
	case newest == 0 || g.entries[newest-1].at < now && !g.mustCoalesce(l):
		g.add(s, l.entryEnd(now), tokens)
		return
	}
	e := &g.entries[newest-1]
	if e.at < now {
		e.at = l.entryEnd(now)
	}
	s.Tokens -= tokens
	g.setCost(newest, g.cost(newest)+tokens)
}

// mustCoalesce reports whether a window of limit l must reuse its newest entry because the Log is
// full.
func (g *Log) mustCoalesce(l *Limit) bool { return g.free == 0 && g.Bounded && l.Burst > MaxLogged }

// CanJoin reports whether all sliding windows of the group can record an admission without a new
// log entry.
func (g *Group) CanJoin() bool {
	for i := range g.Limits {
		if l := &g.Limits[i]; l.IsLogged() && (l.Burst <= MaxLogged || g.States[i].Frac == 0) {
			return false
		}
	}
	return true
}

// add appends an entry to a window. at must not precede the window's newest entry.
func (g *Log) add(s *State, at Instant, tokens int64) {
	if tokens == 0 {
		return
	}
	newest := uint32(s.Frac)
	s.Tokens -= tokens
	if g.free == 0 {
		g.Grow(max(8, len(g.entries)/2))
	}
	i := g.free
	e := &g.entries[i-1]
	g.free = e.next
	g.used++
	*e = logEntry{at: at, next: i}
	g.setCost(i, tokens)
	if newest != 0 {
		e.next, g.entries[newest-1].next = g.entries[newest-1].next, i
	}
	s.Frac = uint64(i)
}

// cost returns the tokens recorded in entry i.
func (g *Log) cost(i uint32) int64 {
	low := int64(g.entries[i-1].cost)
	if len(g.high) == 0 {
		return low
	}
	return int64(g.high[i])<<32 | low
}

func (g *Log) setCost(i uint32, cost int64) {
	g.entries[i-1].cost = uint32(cost)
	switch high := uint32(cost >> 32); {
	case high == 0 && len(g.high) == 0: // nearly always
	case high == 0:
		delete(g.high, i)
	case g.high == nil:
		g.high = map[uint32]uint32{i: high}
	default:
		g.high[i] = high
	}
}

// all iterates over a window's entries, oldest first.
func (g *Log) all(s State) iter.Seq2[Instant, int64] {
	return func(yield func(Instant, int64) bool) {
		newest := uint32(s.Frac)
		if newest == 0 {
			return
		}
		for i := newest; ; {
			i = g.entries[i-1].next
			if !yield(g.entries[i-1].at, g.cost(i)) || i == newest {
				return
			}
		}
	}
}

// pop drops the oldest entry.
func (g *Log) pop(s *State) {
	newest := uint32(s.Frac)
	oldest := g.entries[newest-1].next
	s.Tokens += g.cost(oldest)
	g.unlink(s, newest, oldest)
}

// restore removes tokens from the entry that covers at, unless that entry has expired.
func (g *Log) restore(l *Limit, s *State, tokens int64, at Instant) {
	newest := uint32(s.Frac)
	if newest == 0 {
		return
	}
	for prev := newest; ; {
		i := g.entries[prev-1].next
		if end := g.entries[i-1].at; end >= at {
			if end <= l.entryEnd(at) {
				g.subtract(s, prev, i, min(tokens, g.cost(i)))
			}
			return
		}
		prev = i
		if i == newest {
			return
		}
	}
}

// subtract removes tokens from entry i, whose predecessor is prev. It frees the entry if that
// empties it, and reports whether the entry remains.
func (g *Log) subtract(s *State, prev, i uint32, tokens int64) bool {
	s.Tokens += tokens
	left := g.cost(i) - tokens
	if left == 0 {
		g.unlink(s, prev, i)
		return false
	}
	g.setCost(i, left)
	return true
}

// unlink frees entry i, whose predecessor is prev.
func (g *Log) unlink(s *State, prev, i uint32) {
	e := &g.entries[i-1]
	switch {
	case prev == i:
		s.Frac = 0
	case uint64(i) == s.Frac:
		s.Frac = uint64(prev)
		fallthrough
	default:
		g.entries[prev-1].next = e.next
	}
	g.setCost(i, 0)
	*e = logEntry{next: g.free}
	g.free = i
	g.used--
}

// drop frees all entries of a window.
func (g *Log) drop(s *State) {
	for s.Frac != 0 {
		g.pop(s)
	}
}

// expired reports whether tokens admitted at at have left the window by now.
func expired(l *Limit, at, now Instant) bool {
	return at <= now && uint64(now)-uint64(at) >= uint64(l.Per)
}

// expire advances a window to now, and frees its expired entries.
func (g *Log) expire(l *Limit, s *State, now Instant) {
	s.Last = max(s.Last, now)
	for s.Frac != 0 && expired(l, g.oldest(*s), s.Last) {
		g.pop(s)
	}
}

func (g *Log) oldest(s State) Instant { return g.entries[g.entries[s.Frac-1].next-1].at }

// look returns the decision of a window at now without changing it. It skips the expired entries.
// If the cost does not fit, it continues to the entry whose expiry makes enough room.
func (g *Log) look(l *Limit, s State, now Instant, cost int64) (d Decision) {
	now = max(now, s.Last)
	left, freed := s.Tokens, s.Tokens
	for at, tokens := range g.all(s) {
		freed += tokens
		if expired(l, at, now) {
			left = freed
			continue
		}
		if cost == 0 || cost <= left || cost > l.Burst {
			break
		}
		if freed >= cost {
			d.RetryAfter = untilExpiry(l, at, now)
			break
		}
	}
	d.Allowed = cost <= left || cost == 0
	d.Remaining = max(left, 0)
	d.ResetAfter = g.untilEmpty(l, s, now)
	return d
}

// untilEmpty returns the time until all entries of a window have expired.
func (g *Log) untilEmpty(l *Limit, s State, now Instant) time.Duration {
	if s.Frac == 0 {
		return 0
	}
	newest := g.entries[s.Frac-1].at
	if expired(l, newest, now) {
		return 0
	}
	return untilExpiry(l, newest, now)
}

// untilExpiry returns the time until tokens admitted at at leave the window.
func untilExpiry(l *Limit, at, now Instant) time.Duration {
	if at > now {
		return addDuration(l.Per, time.Duration(min(uint64(at)-uint64(now), math.MaxInt64)))
	}
	return l.Per - time.Duration(uint64(now)-uint64(at))
}

// addDuration returns a+b, saturating on overflow. b must not be negative.
func addDuration(a, b time.Duration) time.Duration {
	if sum := a + b; sum >= a {
		return sum
	}
	return math.MaxInt64
}

package table

import (
	"math/bits"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A bucket that refills between two requests has no usage, so a sweep could remove it. In a flood
// of new keys it would lose its slot, and its next request would find no room. So while memory is
// short, recently used groups keep their slots for a grace period.

const (
	// gracePeriod is how long a group keeps its slot after its last request.
	gracePeriod = bucket.Instant(time.Minute)
	// At most 1/graceShare of a slab is kept by grace alone, preferring the most recently used
	// groups.
	graceShare = 4
)

// An ageHistogram counts the groups that a sweep kept by grace alone, by the binary logarithm of
// the milliseconds since their last use.
type ageHistogram [17]int

func (s *ageHistogram) add(age bucket.Instant) {
	s[bits.Len64(uint64(max(age, 0)/bucket.Instant(time.Millisecond)))]++
}

func (s *ageHistogram) total() (n int) {
	for _, count := range s {
		n += count
	}
	return n
}

// cutoff returns a grace period that keeps at most limit groups.
func (s *ageHistogram) cutoff(limit int) bucket.Instant {
	for i, n := range s {
		if limit -= n; limit < 0 {
			return bucket.Instant(time.Millisecond) * (1 << i >> 1)
		}
	}
	return gracePeriod
}

// currentGrace returns the grace period, which is 0 while less than half of the memory is in use.
func (t *Table) currentGrace() bucket.Instant {
	if t.bytes.Load() < t.maxBytes/2 {
		return 0
	}
	return gracePeriod
}

// inGrace reports whether a group was used within the grace period. If it also has no usage, so
// that grace alone keeps it, it is added to count.
func (t *Table) inGrace(p *partition, slot []uint64, g *Group, now, grace bucket.Instant, count *ageHistogram) bool {
	if grace == 0 || slot[metaWord]&heldFlag != 0 || g.logs > 0 {
		return false
	}
	age := now - load(slot, 0).Last
	if age >= grace {
		return false
	}
	if g.plain && !p.loss.known {
		if load(slot, 0).IsFull(&g.limits[0], now) {
			count.add(age)
		}
		return true
	}
	var buf [MaxStates]bucket.State
	if s := t.loadGroup(p, slot, g, &buf); t.isUnused(p, g, &s, now) {
		count.add(age)
	}
	return true
}

package lease

import (
	"slices"
	"sort"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// crowdThreshold is the number of requesters up to which each answer scans them all.
	crowdThreshold = 64
	// recountAfter is how long the totals of a crowd are cached.
	recountAfter = 10 * time.Millisecond
)

// A crowd is an index of many requesters, with cached totals of their demand. It makes the time per
// answer nearly independent of their number.
type crowd struct {
	index      map[string]int // index in Owner.requesters, by name
	counted    bucket.Instant
	total      Demand         // of all present requesters
	demands    []float64      // positive demands, in ascending order
	below      []float64      // below[i] is the sum of demands[:i]
	redirected map[string]int // number of clients redirected to each node
	denials    uint64
	sent       uint64 // clients redirected so far
}

// regroup creates, refreshes or removes the crowd. It moves requesters, which invalidates pointers
// to them.
func (l *Owner) regroup(now bucket.Instant) {
	if len(l.requesters) <= crowdThreshold || l.crowd != nil && time.Duration(now-l.crowd.counted).Abs() < recountAfter {
		return
	}
	if l.crowd == nil {
		l.crowd = &crowd{index: make(map[string]int), redirected: make(map[string]int)}
		for i := range l.requesters {
			l.crowd.index[l.requesters[i].name] = i
		}
	}
	for i := len(l.requesters) - 1; i >= 0; i-- {
		if !l.requesters[i].present(now - bucket.Instant(OwnerTTL)) {
			l.evict(i)
		}
	}
	if len(l.requesters) <= crowdThreshold {
		l.requesters, l.crowd = slices.Clone(l.requesters), nil
		return
	}
	l.crowd.count(l.requesters, now)
}

// evict removes requester i of a crowd. Its lease stays in the ledger.
func (l *Owner) evict(i int) {
	last := len(l.requesters) - 1
	l.crowd.index[l.requesters[last].name] = i
	delete(l.crowd.index, l.requesters[i].name)
	l.requesters[i] = l.requesters[last]
	l.requesters = l.requesters[:last]
}

func (c *crowd) count(all []requester, now bucket.Instant) {
	c.counted = now
	c.total = Demand{}
	c.demands = c.demands[:0]
	clear(c.redirected)
	for i := range all {
		r := &all[i]
		r.inCrowd = 0
		if !r.present(now) {
			continue
		}
		if r.client != nil && r.client.home != "" {
			c.redirected[r.client.home]++
		}
		c.total.add(r.demand)
		if r.demand.Tokens > 0 {
			r.inCrowd = demandHeadroom * r.demand.Tokens
			c.demands = append(c.demands, r.inCrowd)
		}
	}
	slices.Sort(c.demands)
	c.below = append(c.below[:0], 0)
	for i, d := range c.demands {
		c.below = append(c.below, c.below[i]+d)
	}
}

// others returns the number of requesters that want tokens, excluding except.
func (c *crowd) others(except *requester) int {
	if except.inCrowd > 0 {
		return len(c.demands) - 1
	}
	return len(c.demands)
}

// maxShare returns the max-min fair share of rate that a requester would get with unlimited demand.
func (c *crowd) maxShare(self *requester, rate float64) float64 {
	n, own := len(c.demands), self.inCrowd
	served := sort.Search(n, func(i int) bool { // the number of demands that are met in full
		d := c.demands[i]
		return c.below[i]+d*float64(n-i+1)-min(own, d) >= rate
	})
	if served < n && own >= c.demands[served] { // the requester is among the rest
		return (rate - c.below[served]) / float64(n-served)
	}
	return (rate - c.below[served] + own) / float64(n-served+1)
}

// stagger shortens a deny lease by up to a quarter. With equal durations a crowd would return in
// step, and the same requesters would always find nothing.
func (c *crowd) stagger(wait time.Duration) time.Duration {
	c.denials++
	return wait - scatter(c.denials, wait/4)
}

// scatter returns the nth element of a low-discrepancy sequence of durations below span.
func scatter(n uint64, span time.Duration) time.Duration {
	const golden = 0x9E3779B97F4A7C15 // 2^64 / the golden ratio
	return time.Duration(uint64(span) * (n * golden >> 32) >> 32)
}

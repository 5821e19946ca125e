package lease

import (
	"slices"
	"sort"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// few requesters are looked through for each answer. More are a crowd.
	few = 64
	// recountAfter is how long the sums of a crowd are used.
	recountAfter = 10 * time.Millisecond
)

// crowd is an index of many requesters, and a recent count of their demands. With it the time for an answer hardly depends on their number.
type crowd struct {
	places  map[string]int // in Lender.requesters
	counted bucket.Instant
	checks  float64        // a second, of all that are present
	demands []float64      // of those that want tokens, ascending
	below   []float64      // below[i] is the sum of demands[:i]
	behind  map[string]int // how many clients were sent to each node
	denials uint64
	sent    uint64 // clients, to other nodes
}

// regroup makes, updates or ends the crowd. It moves requesters, so nobody may have a pointer to one.
func (l *Lender) regroup(now bucket.Instant) {
	if len(l.requesters) <= few || l.crowd != nil && time.Duration(now-l.crowd.counted).Abs() < recountAfter {
		return
	}
	if l.crowd == nil {
		l.crowd = &crowd{places: make(map[string]int), behind: make(map[string]int)}
		for i := range l.requesters {
			l.crowd.places[l.requesters[i].name] = i
		}
	}
	for i := len(l.requesters) - 1; i >= 0; i-- {
		if !l.requesters[i].present(now - bucket.Instant(Burn)) {
			l.forget(i)
		}
	}
	if len(l.requesters) <= few {
		l.requesters, l.crowd = slices.Clone(l.requesters), nil
		return
	}
	l.crowd.count(l.requesters, now)
}

// forget removes a requester of a crowd. Its lease stays in the ledger.
func (l *Lender) forget(i int) {
	last := len(l.requesters) - 1
	l.crowd.places[l.requesters[last].name] = i
	delete(l.crowd.places, l.requesters[i].name)
	l.requesters[i] = l.requesters[last]
	l.requesters = l.requesters[:last]
}

func (c *crowd) count(all []requester, now bucket.Instant) {
	c.counted, c.checks, c.demands = now, 0, c.demands[:0]
	clear(c.behind)
	for i := range all {
		r := &all[i]
		if r.inCrowd = 0; !r.present(now) {
			continue
		}
		if r.client != nil && r.client.home != "" {
			c.behind[r.client.home]++
		}
		if c.checks += r.demand.Checks; r.demand.Tokens > 0 {
			r.inCrowd = visible * r.demand.Tokens
			c.demands = append(c.demands, r.inCrowd)
		}
	}
	slices.Sort(c.demands)
	c.below = append(c.below[:0], 0)
	for i, d := range c.demands {
		c.below = append(c.below, c.below[i]+d)
	}
}

// others counts the requesters besides one that want tokens.
func (c *crowd) others(but *requester) int {
	if but.inCrowd > 0 {
		return len(c.demands) - 1
	}
	return len(c.demands)
}

// most is the max-min share of a rate that a requester gets if it asks for all it can.
func (c *crowd) most(of *requester, rate float64) float64 {
	n, own := len(c.demands), of.inCrowd
	served := sort.Search(n, func(i int) bool { // so many get all that they ask for
		d := c.demands[i]
		return c.below[i]+d*float64(n-i+1)-min(own, d) >= rate
	})
	if served < n && own >= c.demands[served] { // it is counted among the rest
		return (rate - c.below[served]) / float64(n-served)
	}
	return (rate - c.below[served] + own) / float64(n-served+1)
}

// stagger shortens a denial by up to a quarter. After denials of equal length a crowd comes back in step, and the same ones find nothing.
func (c *crowd) stagger(wait time.Duration) time.Duration {
	c.denials++
	return wait - scatter(c.denials, wait/4)
}

// scatter returns the nth of a sequence of durations below span. Successive ones land far from each other.
func scatter(n uint64, span time.Duration) time.Duration {
	const golden = 0x9E3779B97F4A7C15 // 2^64 / the golden ratio
	return time.Duration(uint64(span) * (n * golden >> 32) >> 32)
}

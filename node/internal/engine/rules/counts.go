package rules

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Decider identifies what has decided a check.
type Decider uint8

// The deciders by which checks are counted.
const (
	ByOwner      Decider = iota // this node, which owns the key
	ByPeer                      // the owner, another node
	ByFallback                  // the limits' fallbacks
	ByLease                     // this node, with leased tokens
	ByDenyLease                 // this node, because the owner has declared the bucket empty
	BySample                    // the verdict of an earlier check
	ByRedis                     // Redis
	ByDenial                    // a cached denial from Redis
	ByPrefetched                // tokens prefetched from Redis
	ByShadow                    // a shadow limit, counted in addition to the check itself
	ByBreaker                   // the policy's manually opened breaker
	Unreported                  // a use of the policy that is no verdict, such as a charge or another policy's denial
	numDeciders
)

// Counts counts the checks of one policy. The counters are striped by partition, so that cores
// working on different keys rarely contend. Cores working on the same key contend for its bucket
// anyway.
type Counts struct {
	stripes atomic.Pointer[[stripes]stripe] // nil until the first check
	Queue   QueueCounts
	Bans    [2]BanCounts  // of Enforced and of Shadow limits
	byLimit sync.Map      // limit name to *Denials
	slots   atomic.Uint64 // reservations that have met a concurrency limit

	keys atomic.Pointer[keyCounts] // nil until the first key
	// Unlimited and MissingKey count the matching requests that no decider sees. CheckOnly counts the
	// decided ones that asked to consume nothing.
	Unlimited, MissingKey, CheckOnly atomic.Uint64
	// Refunds counts the refunds, which have no verdict.
	Refunds atomic.Uint64
	// Reservations counts those that were admitted, and Settlements those that were settled or cancelled.
	Reservations, Settlements atomic.Uint64
	// NoSubject counts the requests that were billed to policy.UnknownSubject.
	NoSubject atomic.Uint64
	// Itemized counts the admissions whose costs go to Key.CountCharge. All others cost one request, which
	// saves the hot path a counter for each limit.
	Itemized atomic.Uint64
}

const stripes = 8

// allocate returns the stripes, which it creates if no other goroutine has.
func (c *Counts) allocate() *[stripes]stripe {
	if c.stripes.Load() == nil {
		c.stripes.CompareAndSwap(nil, new([stripes]stripe))
	}
	return c.stripes.Load()
}

// A stripe has one counter per decider and verdict. So a check costs one atomic addition, and no
// derived sum ever decreases.
type stripe struct {
	_       [192 - 16*numDeciders]byte // pad to whole cache lines
	decided [numDeciders]struct{ allowed, denied atomic.Uint64 }
}

// Add counts one check of a key in a partition.
func (c *Counts) Add(partition int, allowed bool, by Decider) {
	all := c.stripes.Load()
	if all == nil {
		all = c.allocate()
	}
	d := &all[uint(partition)%stripes].decided[by]
	if allowed {
		d.allowed.Add(1)
	} else {
		d.denied.Add(1)
	}
}

// Sum returns how many checks a decider has allowed and denied.
func (c *Counts) Sum(by Decider) (allowed, denied uint64) {
	all := c.stripes.Load()
	if all == nil {
		return 0, 0
	}
	for i := range all {
		d := &all[i].decided[by]
		allowed += d.allowed.Load()
		denied += d.denied.Load()
	}
	return allowed, denied
}

// IsZero reports whether no check was counted.
func (c *Counts) IsZero() bool { return c.total() == 0 }

func (c *Counts) total() (n uint64) {
	for by := range numDeciders {
		allowed, denied := c.Sum(by)
		n += allowed + denied
	}
	return n
}

// Uses returns how many checks the rule's policy has decided, and how many reservations have met its
// concurrency limits.
func (r *Rule) Uses() (decided, slots uint64) {
	return r.counts.total(), r.counts.slots.Load()
}

// Counters holds the Counts of the current policies. It also keeps those of removed policies that
// were used, in case they return. The zero value is ready for use.
type Counters struct {
	// Inline counts the checks with inline limits.
	Inline InlineNames

	mu       sync.Mutex
	byPolicy map[string]*Counts
}

// Of returns the counts of a policy.
func (c *Counters) Of(policy string) *Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.byPolicy[policy]
	if counts == nil {
		if c.byPolicy == nil {
			c.byPolicy = make(map[string]*Counts)
		}
		counts = new(Counts)
		c.byPolicy[policy] = counts
	}
	return counts
}

// dropUnused removes the counters of policies that are not in set and have never counted a check.
func (c *Counters) dropUnused(set *Set) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byPolicy, func(name string, counts *Counts) bool { return set.rules[name] == nil && counts.IsZero() })
}

// Total returns the number of all checks.
func (c *Counters) Total() uint64 {
	n := c.Inline.Total().total()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, counts := range c.byPolicy {
		n += counts.total()
	}
	return n
}

// All yields the counts of each policy, sorted by name.
func (c *Counters) All() iter.Seq2[string, *Counts] {
	c.mu.Lock()
	defer c.mu.Unlock()
	by := maps.Clone(c.byPolicy)
	return func(yield func(string, *Counts) bool) {
		for _, name := range slices.Sorted(maps.Keys(by)) {
			if !yield(name, by[name]) {
				return
			}
		}
	}
}

// QueueCounts counts what happened to this node's requests in the queues of one policy.
type QueueCounts struct {
	Refused       [policy.BreakerByHand]atomic.Uint64 // by policy.Refusal
	Waits, Waited atomic.Uint64                       // number of waits, and their total in µs
}

// Refuse counts a request that was refused.
func (c *QueueCounts) Refuse(why policy.Refusal) {
	if int(why) < len(c.Refused) {
		c.Refused[why].Add(1)
	}
}

// Wait counts a request that has waited.
func (c *QueueCounts) Wait(d time.Duration) {
	c.Waits.Add(1)
	c.Waited.Add(uint64(d.Microseconds()))
}

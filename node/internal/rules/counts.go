package rules

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// Decider says who has decided a check.
type Decider uint8

// Checks are counted by these.
const (
	ByOwner      Decider = iota // this node, which owns the key
	ByPeer                      // the owner, another node
	ByFallback                  // the failure rules of the limits
	ByLease                     // this node, with tokens that the owner has lent
	ByDenyLease                 // this node, as the owner has said that there are no tokens for a while
	BySample                    // the verdict on an earlier check
	ByRedis                     // Redis
	ByDenial                    // a recent denial of Redis
	ByPrefetched                // tokens that were fetched from Redis
	ByShadow                    // a limit in shadow mode, beside the check that it was made with
	ByBreaker                   // the breaker of the policy, which somebody has opened
	deciders
)

// Counts are the checks of one policy. They are striped by partition: cores that work on different keys seldom meet in one stripe, and those
// that work on the same key meet at its bucket anyhow.
type Counts struct {
	stripes atomic.Pointer[[stripes]stripe] // nil until the first check
	Queue   QueueCounts
	byLimit sync.Map // of *Denials
}

const stripes = 8

// allocate returns the stripes, which it creates if no other goroutine has.
func (c *Counts) allocate() *[stripes]stripe {
	if c.stripes.Load() == nil {
		c.stripes.CompareAndSwap(nil, new([stripes]stripe))
	}
	return c.stripes.Load()
}

// stripe counts by decider and verdict, so that one addition is all that a check costs, and no sum ever falls.
type stripe struct {
	decided [deciders]struct{ allowed, denied atomic.Uint64 }
	_       [192 - 16*deciders]byte // whole cache lines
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

// IsZero says that nothing was counted.
func (c *Counts) IsZero() bool {
	for by := range deciders {
		if allowed, denied := c.Sum(by); allowed+denied > 0 {
			return false
		}
	}
	return true
}

// Counters holds the Counts of the policies in force, and of removed ones that were used, in case they
// come back. The zero value is ready for use.
type Counters struct {
	// Inline are the checks with limits of their own. They are counted together: what clients write must not become labels.
	Inline Counts

	mu       sync.Mutex
	byPolicy map[string]*Counts
}

// Of returns the counts of a policy.
func (c *Counters) Of(policy string) *Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	of := c.byPolicy[policy]
	if of == nil {
		if c.byPolicy == nil {
			c.byPolicy = make(map[string]*Counts)
		}
		of = new(Counts)
		c.byPolicy[policy] = of
	}
	return of
}

// dropUnused forgets the policies that set lacks and that have never counted a check.
func (c *Counters) dropUnused(set *Set) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byPolicy, func(name string, of *Counts) bool { return set.rules[name] == nil && of.IsZero() })
}

// All yields the counts by policy, in the order of names.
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

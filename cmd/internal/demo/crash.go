package demo

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/node"
)

// A crash records the killing of the hot key's owner. Times are relative to the start of the load.
type crash struct {
	victim string
	owners [Keys + 1]string // owner of each key before the crash
	// Charges that the victim made between from and closed may not have been replicated.
	from, closed  time.Duration
	ownerless     time.Duration // time until every partition had an owner again
	falseFailures uint64        // how often a live node was mistaken for dead
}

// replicationInterval is how often owners send changes to their replicas.
const replicationInterval = 100 * time.Millisecond

// kill stops the hot key's owner abruptly and waits for the takeover. Its callers switch to the
// remaining nodes.
func (c *cluster) kill(ctx context.Context, owners [Keys + 1]string, begun time.Time) (crash, error) {
	i := slices.IndexFunc(c.all, func(n *node.Node) bool { return n.Name() == owners[hotKey] })
	if i < 0 {
		return crash{}, fmt.Errorf("cannot find the owner of the hot key: %q", owners[hotKey])
	}
	victim := c.all[i]
	rest := slices.Delete(slices.Clone(c.all), i, i+1)
	killed := time.Now()
	// Charges older than Lag have been replicated. Lag is measured once per interval, so add one
	// interval.
	behind := victim.Stats().Ownership.Lag + replicationInterval
	c.running.Store(&rest)
	out := crash{victim: victim.Name(), owners: owners, from: killed.Add(-behind).Sub(begun)}
	if err := victim.Close(); err != nil {
		return out, fmt.Errorf("kill node %s: %w", victim.Name(), err)
	}
	out.closed = time.Since(begun)
	err := c.waitFor(ctx, "the others to take over", c.allOwned)
	out.ownerless = time.Since(killed)
	return out, err
}

// falseFailures counts how often nodes renewed their identity or gave up partitions, which they do
// when they are mistaken for dead.
func (c *cluster) falseFailures() (n uint64) {
	for _, m := range c.all {
		o := m.Stats().Ownership
		n += o.Renewals + o.Outbid
	}
	return n
}

package leasecache

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/lease"
)

const (
	// sweepRounds is how many intervals one sweep over all entries takes.
	sweepRounds = 5
	// sleepRounds is the number of intervals between checks for machine suspension.
	sleepRounds = 10
)

// Run flushes the outboxes, renews and returns leases, and evicts idle entries until ctx ends. It
// sleeps while the cache is empty.
func (c *Cache) Run(ctx context.Context) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for round := 0; ; round++ {
		if c.count.Load() == 0 {
			ticker.Stop()
			select {
			case <-ctx.Done():
				return
			case <-c.wake:
				ticker.Reset(interval)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if round%sleepRounds == 0 {
			c.cfg.Timer.WatchSleep()
		}
		c.sweep(round % sweepRounds)
		for _, p := range c.cfg.Peers() {
			if outboxOf(p).hasWork() {
				p.Wake()
			}
		}
	}
}

// sweep maintains the shards that belong to one round.
func (c *Cache) sweep(round int) {
	now := c.cfg.Clock.Now()
	leaving := c.cfg.Leaving()
	for i, s := range c.entries.All() {
		if i%sweepRounds != round {
			continue
		}
		s.Lock()
		for _, e := range s.ByID {
			owner, here, known := c.cfg.Owner(e.Partition)
			switch {
			case here:
				c.returnLocally(s, e, now)
			case known && owner != e.owner:
				e.redirect(c, owner)
			case leaving:
				e.scheduleReturn(c)
			case e.Rested(now) && !e.returnMayBeLost(now):
				c.dropLocked(s, e)
			default:
				e.scheduleRequest(c, now, e.owner.Latency(), false)
				e.scheduleRepeat(c, now)
			}
		}
		s.Unlock()
	}
}

// Returned reports whether no entry has tokens left or a request queued.
func (c *Cache) Returned() bool {
	if c.count.Load() == 0 {
		return true
	}
	now := c.cfg.Clock.Now()
	for _, s := range c.entries.All() {
		s.Lock()
		for _, e := range s.ByID {
			if e.due != lease.Nothing || e.Left(now) > 0 {
				s.Unlock()
				return false
			}
		}
		s.Unlock()
	}
	return true
}

package leasecache

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
)

const (
	// sweepRounds is how many intervals one sweep over all entries takes.
	sweepRounds = 5
	// sleepRounds is the number of intervals between checks for machine suspension.
	sleepRounds = 10
	// lendingRounds is how many intervals after the last request a lease may still need maintenance. It has expired
	// after one TTL, and its entry is idle after another.
	lendingRounds = int(2 * lease.TTL / interval)
	// evictInterval is the time between sweeps while there are only deny leases, which are never renewed.
	evictInterval = time.Second
)

// Run flushes the outboxes, renews and returns leases, and evicts idle entries until ctx ends. It
// sleeps while the cache is empty.
func (c *Cache) Run(ctx context.Context) {
	for {
		var evict <-chan time.Time
		if c.count.Load() > 0 {
			evict = time.After(clock.UntilTick(evictInterval))
		}
		select {
		case <-ctx.Done():
			return
		case <-c.added:
		case <-c.requested:
			c.maintainLeases(ctx)
		case <-evict:
			for round := range sweepRounds {
				c.sweep(round)
			}
		}
	}
}

// maintainLeases works at every interval, until no lease can be left. Every lease begins with a request.
func (c *Cache) maintainLeases(ctx context.Context) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for round, last := 0, 0; round-last < lendingRounds; round++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if round%sleepRounds == 0 {
			c.cfg.Timer.WatchSleep()
		}
		c.sweep(round % sweepRounds)
		select {
		case <-c.requested:
			last = round
		default:
		}
		for _, p := range c.cfg.Peers() {
			if outboxOf(p).hasWork() { // its lease begins only when the request is sent
				last = round
				p.Wake()
			}
		}
		if c.count.Load() == 0 {
			return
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

package leasecache

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// An Entry is a snapshot of one key's lease state.
type Entry struct {
	ID bucket.ID
	About
	Owner string
	// Leased is set if there is a lease, and Left is its remaining tokens. DeniedFor is the
	// remaining time of the deny lease.
	Leased    bool
	Left      int64
	DeniedFor time.Duration
	// Wanted is this node's demand for the key, in tokens per second.
	Wanted float64
}

// Entries returns all entries, in no particular order. It locks one shard at a time.
func (c *Cache) Entries() []Entry {
	all := make([]Entry, 0, c.Len())
	for _, s := range c.entries.All() {
		s.Lock()
		now := c.cfg.Clock.Now()
		for _, e := range s.ByID {
			all = append(all, Entry{
				ID: e.ID, About: e.About, Owner: e.owner.Member.ID,
				Leased: e.Lease(now) != lease.ID{}, Left: e.Left(now), DeniedFor: e.DeniedFor(now),
				Wanted: e.Demand(now).Tokens,
			})
		}
		s.Unlock()
	}
	return all
}

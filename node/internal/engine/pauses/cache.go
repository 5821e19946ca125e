package pauses

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// maxCached bounds a Cache. Owners enforce further pauses all the same.
const maxCached = 1 << 16

// A Cache holds the ends of pauses, by the buckets of their keys. The zero value is empty, and it is safe
// for concurrent use.
type Cache struct {
	latest atomic.Pointer[bucket.Instant] // the latest end, or nil

	mu      sync.RWMutex
	entries map[bucket.ID]entry
}

type entry struct {
	learned, ends bucket.Instant
	// announced is set if ends is that of the pause itself. A denial also includes the wait for the limits.
	announced bool
}

// IsActive reports whether any cached pause may still run.
func (c *Cache) IsActive(now bucket.Instant) bool {
	latest := c.latest.Load()
	return latest != nil && now < *latest
}

// Left returns the rest of a key's pause, or 0.
func (c *Cache) Left(key bucket.ID, now bucket.Instant) time.Duration {
	return time.Duration(c.find(key, now).ends - now)
}

func (c *Cache) announced(key bucket.ID, now bucket.Instant) time.Duration {
	if e := c.find(key, now); e.announced {
		return time.Duration(e.ends - now)
	}
	return 0
}

// find returns an entry that ends now if the key has no running pause.
func (c *Cache) find(key bucket.ID, now bucket.Instant) entry {
	if c.IsActive(now) {
		c.mu.RLock()
		defer c.mu.RUnlock()
		if e, ok := c.entries[key]; ok && now < e.ends {
			return e
		}
	}
	return entry{ends: now}
}

// Announce records a pause that its owner has stored.
func (c *Cache) Announce(key bucket.ID, now bucket.Instant, left time.Duration) {
	c.put(key, entry{learned: now, ends: now + bucket.Instant(left), announced: true})
}

// Learn records the wait with which an owner has denied a paused key.
func (c *Cache) Learn(key bucket.ID, now bucket.Instant, wait time.Duration) {
	if c.Left(key, now) == 0 {
		c.put(key, entry{learned: now, ends: now + bucket.Instant(wait)})
	}
}

func (c *Cache) put(key bucket.ID, e entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.IsActive(e.learned) {
		c.entries = make(map[bucket.ID]entry)
	}
	if old := c.entries[key]; old.announced && old.ends >= e.ends {
		return
	}
	tries := 4
	for id, other := range c.entries {
		if other.ends <= e.learned || len(c.entries) >= maxCached {
			delete(c.entries, id)
		}
		tries--
		if tries == 0 {
			break
		}
	}
	c.entries[key] = e
	if !c.IsActive(e.ends) {
		c.latest.Store(&e.ends)
	}
}

// Forget drops the pause of a key, if it was learned before an instant.
func (c *Cache) Forget(key bucket.ID, before bucket.Instant) {
	if c.Left(key, before) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[key].learned < before {
		delete(c.entries, key)
	}
	if len(c.entries) == 0 {
		c.latest.Store(nil)
	}
}

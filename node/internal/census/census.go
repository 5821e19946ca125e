package census

import (
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
)

// Count is about the keys that have used anything of one limit.
type Count struct {
	// Keys has ten tenths of the used share, and then the keys that are full.
	Keys [11]int
	// Fullest has up to maxFullest keys beyond half of the limit, the fullest first.
	Fullest []Key
}

// Key is a key with its used share, which is 1 if it is full.
type Key struct {
	ID   bucket.ID
	Used float64
}

const (
	maxFullest = 10
	// atOnce is how many buckets one call looks at before it leaves the rest of the table to the next.
	atOnce = 250_000
	// After a walk the census rests for restEach for each bucket, and at least for leastRest.
	restEach, leastRest = 25 * time.Microsecond, 1500 * time.Millisecond
	// A token bucket under too much load has a token now and then. It counts as full from this share on.
	nearlyFull = 0.99
)

// Census counts the keys of one table. Set Table and Partitions. Safe for concurrent use.
type Census struct {
	Table      *table.Table
	Partitions int

	mu             sync.Mutex
	last, counting map[uint64]*Count
	next           int // partition
	restUntil      time.Time
}

// Counts returns the result of the last complete walk, by the tags of limits. It is shared, and never changed.
func (c *Census) Counts(clock func() bucket.Instant) map[uint64]*Count {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.restUntil) {
		return c.last
	}
	if c.next == 0 {
		c.counting = make(map[uint64]*Count)
	}
	seen, now := 0, clock()
	for ; c.next < c.Partitions && seen < atOnce; c.next++ {
		c.Table.Levels(c.next, now, func(id bucket.ID, l *bucket.Limit, left int64) {
			seen++
			c.count(id, l, left)
		})
	}
	if c.next == c.Partitions {
		c.last, c.next = c.counting, 0
	}
	c.restUntil = time.Now().Add(max(leastRest, time.Duration(seen)*restEach))
	return c.last
}

func (c *Census) count(id bucket.ID, l *bucket.Limit, left int64) {
	capacity := l.Capacity()
	if l.Tag == 0 || left >= capacity {
		return
	}
	of := c.counting[l.Tag]
	if of == nil {
		of = new(Count)
		c.counting[l.Tag] = of
	}
	used := float64(capacity-left) / float64(capacity)
	if left <= 0 || used >= nearlyFull && l.Algorithm == bucket.TokenBucket && l.Count > 0 {
		used = 1
	}
	of.Keys[int(used*10)]++
	if used <= 0.5 {
		return
	}
	at := len(of.Fullest)
	for at > 0 && of.Fullest[at-1].Used < used {
		at--
	}
	if at < maxFullest {
		of.Fullest = slices.Insert(of.Fullest[:min(len(of.Fullest), maxFullest-1)], at, Key{id, used})
	}
}

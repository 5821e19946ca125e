package unspent

import (
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// A key is read at most about readsPerPeriod times in a period.
const (
	period         = time.Second
	readsPerPeriod = 8
)

// recentUsage keeps a flood of denials from reaching owners and Redis. The zero value is ready to use.
type recentUsage [1024]atomic.Pointer[reading]

type reading struct {
	id    bucket.ID
	plan  *rules.Plan
	since time.Duration
	reads int
	usage []Usage
}

func (r *reading) isCurrent(k *rules.Key, now time.Duration) bool {
	return r != nil && r.id == k.ID && r.plan == k.Plan && now-r.since < period
}

func (c *recentUsage) slot(id bucket.ID) *atomic.Pointer[reading] { return &c[id.Lo%uint64(len(c))] }

// find returns the latest usage of a key that has had its reads for this period.
func (c *recentUsage) find(k *rules.Key, now time.Duration) (_ []Usage, ok bool) {
	if r := c.slot(k.ID).Load(); r.isCurrent(k, now) && r.reads >= readsPerPeriod {
		return r.usage, true
	}
	return nil, false
}

func (c *recentUsage) add(k *rules.Key, now time.Duration, all []Usage) {
	next := &reading{id: k.ID, plan: k.Plan, since: now, reads: 1, usage: all}
	if last := c.slot(k.ID).Load(); last.isCurrent(k, now) {
		next.since = last.since
		next.reads += last.reads
	}
	c.slot(k.ID).Store(next)
}

// Forget discards what was read of a key, because its usage has changed.
func (j *Judge) Forget(id bucket.ID) {
	slot := j.recent.slot(id)
	if r := slot.Load(); r != nil && r.id == id {
		slot.CompareAndSwap(r, nil)
	}
}

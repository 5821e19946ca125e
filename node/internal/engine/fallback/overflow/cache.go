package overflow

import (
	"container/list"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket"
)

// segmentSize bounds each of the two LRU lists: keys that were seen once, and keys that were seen
// again. A key with one limit takes about 350 bytes.
const segmentSize = 8192

// A Cache holds the buckets of recently used keys. The zero value is empty and safe for concurrent use.
type Cache struct {
	size atomic.Int64 // len(byID)

	mu                  sync.Mutex
	byID                map[bucket.ID]*entry
	seenOnce, seenAgain list.List // of *entry, the most recently used first
}

type entry struct {
	id      bucket.ID
	buckets bucket.Group
	list    *list.List
	elem    *list.Element
}

// Has reports whether the cache holds usage of a key. It drops the key if its buckets are full again.
func (c *Cache) Has(id bucket.ID, now bucket.Instant) bool {
	if c.size.Load() == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byID[id]
	if e != nil && e.buckets.IsNew(now) {
		c.remove(e)
		return false
	}
	return e != nil
}

// A Request is a check of one key. Its fields are as for bucket.Group.TakeEach.
type Request struct {
	ID     bucket.ID
	Limits []bucket.Limit // the cache keeps and may modify them
	Now    bucket.Instant
	Wall   int64
	Cost   int64
	Each   []int64
	Look   bool // consume nothing
	Debit  bool // consume the cost even if it is not available
}

// Ask decides a request, and returns the index of the deciding limit.
func (c *Cache) Ask(r Request) (bucket.Decision, int) {
	for i := range r.Limits {
		if l := &r.Limits[i]; l.IsLogged() { // a log has no fixed size
			l.Algorithm = bucket.FirstHitWindow
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byID[r.ID]
	known := e != nil
	if !known {
		e = &entry{id: r.ID}
	}
	g := &e.buckets
	switch g.Wall = r.Wall; {
	case len(g.Limits) != len(r.Limits):
		g.Limits, g.States = r.Limits, make([]bucket.State, len(r.Limits))
		g.Start(r.Now)
	case !slices.Equal(g.Limits, r.Limits):
		g.Adopt(r.Limits, r.Now)
	}
	if r.Look {
		return g.LookEach(r.Now, r.Cost, r.Each)
	}
	if known {
		c.remove(e)
		c.add(e, &c.seenAgain)
	} else {
		c.add(e, &c.seenOnce)
	}
	if r.Debit {
		g.Debit(r.Now, r.Cost, r.Each)
		return bucket.Decision{Allowed: true}, 0
	}
	return g.TakeEach(r.Now, r.Cost, r.Each)
}

// Refund refunds the costs that Ask has just charged to each limit of a key.
func (c *Cache) Refund(id bucket.ID, now bucket.Instant, each []int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byID[id]; e != nil && len(each) == len(e.buckets.Limits) {
		e.buckets.Refund(now, 0, slices.Max(each), each)
	}
}

// Forget clears the usage of a key's limits with a tag. With bucket.AllLimits, it drops the key.
func (c *Cache) Forget(id bucket.ID, tag uint64, now bucket.Instant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch e := c.byID[id]; {
	case e == nil:
	case tag == bucket.AllLimits:
		c.remove(e)
	default:
		new(bucket.Inactive).Reset(&e.buckets, tag, now, func(int) int64 { return 0 })
	}
}

func (c *Cache) add(e *entry, to *list.List) {
	if to.Len() == segmentSize {
		c.remove(to.Back().Value.(*entry))
	}
	if c.byID == nil {
		c.byID = make(map[bucket.ID]*entry)
	}
	c.byID[e.id], e.list, e.elem = e, to, to.PushFront(e)
	c.size.Add(1)
}

func (c *Cache) remove(e *entry) {
	e.list.Remove(e.elem)
	delete(c.byID, e.id)
	c.size.Add(-1)
}

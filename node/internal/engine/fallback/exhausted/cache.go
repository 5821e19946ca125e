package exhausted

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// The cache is set-associative, and takes up to 3 MB for 32,768 keys.
const (
	sets = 1 << 12
	ways = 8
)

// A Cache has the levels of recently denied keys. The zero value is empty, and it is safe for concurrent use.
type Cache struct {
	sets [sets]atomic.Pointer[set]
}

type set struct {
	hints  [ways]atomic.Uint32 // of the keys, or 0, so that other keys take no lock
	mu     sync.Mutex
	levels [ways]level
}

func hintOf(id bucket.ID) uint32 { return uint32(id.Lo) | 1 }

// lock returns the locked set that has a key, and the key's index in it. The set is nil if the key is unknown.
func (c *Cache) lock(id bucket.ID) (*set, int) {
	s := c.sets[id.Hi%sets].Load()
	if s == nil {
		return nil, 0
	}
	for i := range ways {
		if s.hints[i].Load() != hintOf(id) {
			continue
		}
		s.mu.Lock()
		if s.levels[i].id == id && s.levels[i].limit != nil {
			return s, i
		}
		s.mu.Unlock()
	}
	return nil, 0
}

// lockRoom is like lock for a key that may be unknown. It then evicts the least recently used one.
func (c *Cache) lockRoom(id bucket.ID) (*set, int) {
	slot := &c.sets[id.Hi%sets]
	if slot.Load() == nil {
		slot.CompareAndSwap(nil, new(set))
	}
	s := slot.Load()
	s.mu.Lock()
	oldest := 0
	for i := range ways {
		if s.levels[i].id == id {
			return s, i
		}
		if s.levels[i].used < s.levels[oldest].used {
			oldest = i
		}
	}
	s.hints[oldest].Store(hintOf(id))
	return s, oldest
}

func (s *set) remove(i int) {
	s.hints[i].Store(0)
	s.levels[i] = level{}
}

// MayHave reports false if a key is certainly unknown. It is cheap enough for every check.
func (c *Cache) MayHave(id bucket.ID) bool { return c.sets[id.Hi%sets].Load() != nil }

// Observe records a decision of the owner or of Redis. It describes l, which must not change afterwards.
func (c *Cache) Observe(id bucket.ID, l *bucket.Limit, d bucket.Decision, now bucket.Instant) {
	var s *set
	var i int
	if d.Allowed || d.Never() { // a cost that never fits is no sign of exhaustion
		s, i = c.lock(id)
	} else {
		s, i = c.lockRoom(id)
	}
	if s == nil {
		return
	}
	defer s.mu.Unlock()
	if d.Allowed && d.Remaining > l.Capacity()/2 {
		s.remove(i)
		return
	}
	s.levels[i] = level{id: id, limit: l, answer: d, at: now, used: now}
}

// A Request is what a fallback is asked about one limit.
type Request struct {
	Limit *bucket.Limit
	Cost  int64
	// This node has the given rank among the nodes that divide the limit.
	Nodes, Rank int
	Look        bool // consume nothing
	Debit       bool // consume the cost even if it does not fit
}

// Take consumes a cost from this node's part of a key's known level. known is false if nothing is known about
// the limit.
func (c *Cache) Take(id bucket.ID, r Request, now bucket.Instant) (d bucket.Decision, known bool) {
	s, i := c.lock(id)
	if s == nil {
		return d, false
	}
	defer s.mu.Unlock()
	v := &s.levels[i]
	if v.hasEnded(now) {
		s.remove(i)
		return d, false
	}
	if *v.limit != *r.Limit {
		return d, false
	}
	v.used = now
	// The parts of all ranks add up to the whole.
	left := (v.tokens(now)+int64(r.Nodes-1-r.Rank))/int64(r.Nodes) - v.spent
	d.Allowed = r.Debit || r.Cost <= max(left, 0)
	if !d.Allowed {
		d.RetryAfter = v.retryAfter(now, float64(r.Cost-left)*float64(r.Nodes))
	} else if !r.Look {
		v.spent = min(v.spent+r.Cost, bucket.MaxTokens)
		left -= r.Cost
	}
	d.Remaining = max(left, 0)
	d.ResetAfter = max(v.answer.ResetAfter-time.Duration(now-v.at), d.RetryAfter)
	return d, true
}

// Return makes tokens of a limit available to Take again.
func (c *Cache) Return(id bucket.ID, l *bucket.Limit, tokens int64) {
	s, i := c.lock(id)
	if s == nil {
		return
	}
	defer s.mu.Unlock()
	if v := &s.levels[i]; *v.limit == *l {
		v.spent = max(v.spent-tokens, -bucket.MaxTokens)
	}
}

// Forget drops the level of a key.
func (c *Cache) Forget(id bucket.ID) {
	if s, i := c.lock(id); s != nil {
		s.remove(i)
		s.mu.Unlock()
	}
}

package leasecache

import "github.com/drossel-dev/drossel/bucket"

// Settle atomically spends the used cost of each limit from a hold, and releases the rest. unpaid
// has the costs that the lease could not cover, or is nil if it covered all. ok is false, and
// nothing was spent, if the lease has expired or was returned to the owner.
func (c *Cache) Settle(h *Held, now bucket.Instant, used []int64) (unpaid []int64, ok bool) {
	s := c.entries.Shard(h.entry.ID)
	s.Lock()
	defer s.Unlock()
	switch e := h.entry; {
	case e.dropped:
		return nil, false
	case e.Settle(now, h.tokens, used):
		return nil, true
	default:
		paid, unpaid := h.tokens.Split(used)
		return unpaid, e.Settle(now, h.tokens, paid)
	}
}

// Raise increases a hold to the given cost for each limit, and reports whether the lease could
// cover that.
func (c *Cache) Raise(h *Held, now bucket.Instant, costs []int64) bool {
	s := c.entries.Shard(h.entry.ID)
	s.Lock()
	defer s.Unlock()
	return !h.entry.dropped && h.entry.Raise(now, &h.tokens, costs)
}

// handOver transfers the reservations held in e's lease to the owner. The shard is locked.
func (c *Cache) handOver(e *entry) {
	if c.cfg.HandOver != nil {
		c.cfg.HandOver(e.ID)
	}
}

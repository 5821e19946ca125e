package queues

import (
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Uncontended reports whether a key was seen to have plenty left within the last second. Its requests
// need no grant then, so leases can decide them. now is on the timer clock.
func (c *Client) Uncontended(id bucket.ID, now time.Duration) bool {
	return c.uncontended.contains(id.Hi, now)
}

// SetUncontended records whether the latest decision on a key left plenty. It has no effect shortly
// after the owner has asked all nodes to use the key's queue.
func (c *Client) SetUncontended(id bucket.ID, now time.Duration, uncontended bool) {
	c.uncontended.set(id.Hi, now, uncontended)
}

// Contended reports whether a request for a key has needed its queue within the last second. Further
// requests then enter the queue at once, because the owner would decline a conditional check.
func (c *Client) Contended(id bucket.ID, now time.Duration) bool {
	return c.contended.contains(id.Hi, now)
}

// SetContended records that a request for a key has needed its queue.
func (c *Client) SetContended(id bucket.ID, now time.Duration) { c.contended.set(id.Hi, now, true) }

// A keyCache is a lock-free, direct-mapped set of keys, in which keys that collide evict each
// other. The zero value is empty.
//
// An element holds a stamp: the sum of the key and the current step of time, plus contendedBit if the
// owner has declared the key contended. A stamp is valid during its step and the next.
type keyCache [1 << 12]atomic.Uint64

const (
	cacheStep    = 500 * time.Millisecond
	contendedBit = 1 << 63
)

func stamp(key uint64, now time.Duration) uint64 { return key + uint64(now/cacheStep) }

func (c *keyCache) element(key uint64) *atomic.Uint64 { return &c[key%uint64(len(c))] }

func (c *keyCache) contains(key uint64, now time.Duration) bool {
	return stamp(key, now)-c.element(key).Load() <= 1
}

func (c *keyCache) set(key uint64, now time.Duration, isMember bool) {
	element := c.element(key)
	old := element.Load()
	age := stamp(key, now) - old
	markedContended := age+contendedBit <= 1
	switch {
	case isMember && age != 0 && !markedContended:
		element.CompareAndSwap(old, stamp(key, now))
	case !isMember && age <= 1:
		element.CompareAndSwap(old, 0)
	}
}

// markContended removes a key, and keeps set from adding it while the stamp is valid.
func (c *keyCache) markContended(key uint64, now time.Duration) {
	c.element(key).Store(stamp(key, now) + contendedBit)
}

package api

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A client knows no policies, so it can't tell which attributes make a key. It takes checks for the same if they differ in nothing but their cost.

// keys remembers of recent checks how often they come, and which endpoint owns their key. A check takes the slot of any other with the same place.
// All of it is a hint: an update that is lost costs a hop, or a moment without a lease.
type keys struct {
	seed  maphash.Seed
	born  time.Time
	slots [1 << 16]atomic.Uint64
}

// slot is what is known of one check.
type slot struct {
	tag    uint16 // more bits of the hash
	period uint16 // in which it was last counted
	count  uint8
	wasHot bool   // in the period before
	denied bool   // the last time, which was in this period or the one before
	owner  uint16 // endpoint.number, or 0
}

// A check is hot if it comes hotCount times in one hotPeriod. That is a little more than an owner wants for a node's lease. For a
// client's lease it wants leaseCount.
const hotCount, leaseCount, hotPeriod = 32, 10, 500 * time.Millisecond

func (s slot) isHot() bool { return s.wasHot || s.count == hotCount }

func newKeys() *keys { return &keys{seed: maphash.MakeSeed(), born: time.Now()} }

func (k *keys) hash(req *policy.Request) uint64 {
	const odd = 0x9E3779B97F4A7C15
	h := maphash.String(k.seed, req.Policy)*odd + maphash.String(k.seed, req.Key) + uint64(req.Priority)
	for _, part := range req.Parts {
		h = h*odd + maphash.String(k.seed, part)
	}
	for name, value := range req.Attributes { // in any order
		h += maphash.Comparable(k.seed, [2]string{name, value})
	}
	return h
}

func (k *keys) load(hash uint64) slot {
	w, tag := k.slots[uint16(hash)].Load(), uint16(hash>>48)
	if uint16(w>>48) != tag {
		return slot{tag: tag}
	}
	return slot{tag, uint16(w >> 32), uint8(w >> 24), w>>16&1 != 0, w>>17&1 != 0, uint16(w)}
}

func (k *keys) store(hash uint64, s slot) {
	w := uint64(s.tag)<<48 | uint64(s.period)<<32 | uint64(s.count)<<24 | uint64(s.owner)
	if s.wasHot {
		w |= 1 << 16
	}
	if s.denied {
		w |= 1 << 17
	}
	k.slots[uint16(hash)].Store(w)
}

// count counts a check that is sent to a node.
func (k *keys) count(hash uint64, now time.Time) slot {
	s := k.load(hash)
	if period := uint16(now.Sub(k.born) / hotPeriod); period != s.period {
		s.denied = s.denied && period == s.period+1
		s.period, s.count, s.wasHot = period, 0, period == s.period+1 && s.count == hotCount
	}
	s.count = min(s.count+1, hotCount)
	next := s
	next.denied = false
	k.store(hash, next)
	return s
}

func (k *keys) setDenied(hash uint64) {
	s := k.load(hash)
	s.denied = true
	k.store(hash, s)
}

func (k *keys) setOwner(hash uint64, owner uint16) {
	if s := k.load(hash); s.owner != owner {
		s.owner = owner
		k.store(hash, s)
	}
}

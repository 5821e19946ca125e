package api

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// keyHints is a lock-free, direct-mapped cache of the frequency and the owner of recent checks. The
// client has no policies and cannot tell which attributes form the key, so it treats two checks as
// the same if they differ only in cost. A colliding check evicts the previous one. Updates may be
// lost, which at worst costs an extra hop or delays a lease.
type keyHints struct {
	seed  maphash.Seed
	start time.Time
	slots [1 << 16]atomic.Uint64
}

// A keyHint is the unpacked form of one slot of keyHints.
type keyHint struct {
	tag    uint16 // high bits of the hash, to detect collisions
	period uint16 // the hotPeriod that count refers to
	count  uint8
	wasHot bool   // the check was hot in the previous period
	denied bool   // its last decision, in this or the previous period, was a denial
	owner  uint16 // endpoint.number, or 0
}

// A check is hot if it occurs hotCount times in one hotPeriod, which is slightly more than an owner
// requires to lease tokens to a node. For a lease to a client, the owner requires leaseCount.
const hotCount, leaseCount, hotPeriod = 32, 10, 500 * time.Millisecond

func (s keyHint) isHot() bool { return s.wasHot || s.count == hotCount }

func newKeyHints() *keyHints { return &keyHints{seed: maphash.MakeSeed(), start: time.Now()} }

func (k *keyHints) hash(req *policy.Request) uint64 {
	const odd = 0x9E3779B97F4A7C15
	h := maphash.String(k.seed, req.Policy)*odd + maphash.String(k.seed, req.Key)
	for _, part := range req.Parts {
		h = h*odd + maphash.String(k.seed, part)
	}
	for name, value := range req.Attributes { // addition makes the hash independent of map order
		h += maphash.Comparable(k.seed, [2]string{name, value})
	}
	return h
}

func (k *keyHints) load(hash uint64) keyHint {
	w, tag := k.slots[uint16(hash)].Load(), uint16(hash>>48)
	if uint16(w>>48) != tag {
		return keyHint{tag: tag}
	}
	return keyHint{tag, uint16(w >> 32), uint8(w >> 24), w>>16&1 != 0, w>>17&1 != 0, uint16(w)}
}

func (k *keyHints) store(hash uint64, s keyHint) {
	w := uint64(s.tag)<<48 | uint64(s.period)<<32 | uint64(s.count)<<24 | uint64(s.owner)
	if s.wasHot {
		w |= 1 << 16
	}
	if s.denied {
		w |= 1 << 17
	}
	k.slots[uint16(hash)].Store(w)
}

// count records a check that is sent to a node, and returns its hint. It clears the stored denied
// flag, but the returned hint still has it.
func (k *keyHints) count(hash uint64, now time.Time) keyHint {
	s := k.load(hash)
	if period := uint16(now.Sub(k.start) / hotPeriod); period != s.period {
		s.denied = s.denied && period == s.period+1
		s.period, s.count, s.wasHot = period, 0, period == s.period+1 && s.count == hotCount
	}
	s.count = min(s.count+1, hotCount)
	next := s
	next.denied = false
	k.store(hash, next)
	return s
}

func (k *keyHints) setDenied(hash uint64) {
	s := k.load(hash)
	s.denied = true
	k.store(hash, s)
}

func (k *keyHints) setOwner(hash uint64, owner uint16) {
	if s := k.load(hash); s.owner != owner {
		s.owner = owner
		k.store(hash, s)
	}
}

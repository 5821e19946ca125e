package shardmap

import (
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// maxSightings is the number of keys after which all are forgotten. It is twice what the largest caches hold,
	// or the keys of a full cache would be forgotten before they come again.
	maxSightings = 1 << 21
	keysPerWord  = 8
	bitsPerKey   = 4
)

// Sightings tells keys that come again from those that come once, so that a large cache need not keep the
// latter. It takes up to 4 % of new keys for repeats. The zero value takes no memory until it is used. It is
// safe for concurrent use.
type Sightings struct {
	filter atomic.Pointer[bloomFilter]
}

// A bloomFilter has all bits of a key in one word.
type bloomFilter struct {
	words [maxSightings / keysPerWord]atomic.Uint64
	keys  atomic.Int32
}

// IsRepeat notes a key, and reports whether it was noted recently.
func (s *Sightings) IsRepeat(id bucket.ID) bool {
	f := s.filter.Load()
	if f == nil || f.keys.Load() >= maxSightings {
		s.filter.CompareAndSwap(f, new(bloomFilter))
		f = s.filter.Load()
	}
	var bits uint64
	for i := range bitsPerKey {
		bits |= 1 << (id.Hi >> (6 * i) % 64)
	}
	if f.words[id.Lo>>32%uint64(len(f.words))].Or(bits)&bits == bits {
		return true
	}
	f.keys.Add(1)
	return false
}

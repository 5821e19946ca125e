package rules

import (
	"strings"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/quickhash"
)

// KeyCache remembers the bucket IDs of keys that are asked for often. To hash a key costs as much as to decide it, and a key that makes a node
// busy is asked for again and again. Safe for concurrent use.
type KeyCache struct {
	slots atomic.Pointer[[keySlots]keySlot] // nil until a key is learned
}

// keySlot holds one key. Where keys are many, another key is asked for as a rule, and the hash is enough to see that. The key itself decides.
type keySlot struct {
	hash  atomic.Uint64
	known atomic.Pointer[KnownKey]
}

// KnownKey is the bucket ID of a key, and its partition. It is immutable.
type KnownKey struct {
	key       string
	ID        bucket.ID
	Partition int
}

const (
	keySlots = 256
	// maxKeyBytes bounds the keys that are remembered.
	maxKeyBytes = 64
)

// NewKeyCache returns an empty cache.
func NewKeyCache() *KeyCache { return new(KeyCache) }

// Find returns what is known of a key, or nil.
func (c *KeyCache) Find(key string) *KnownKey {
	slots := c.slots.Load()
	if slots == nil {
		return nil
	}
	hash := quickhash.Of(key)
	s := &slots[hash%keySlots]
	if s.hash.Load() != hash {
		return nil
	}
	if k := s.known.Load(); k != nil && k.key == key {
		return k
	}
	return nil
}

// Learn remembers a key in place of the one in its slot.
func (c *KeyCache) Learn(key string, id bucket.ID, partition int) {
	if key == "" || len(key) > maxKeyBytes || c.Find(key) != nil {
		return
	}
	slots := c.slots.Load()
	if slots == nil {
		slots = new([keySlots]keySlot)
		c.slots.Store(slots) // a race loses a key, which is learned again
	}
	hash := quickhash.Of(key)
	s := &slots[hash%keySlots]
	s.known.Store(&KnownKey{strings.Clone(key), id, partition})
	s.hash.Store(hash)
}

// Clear forgets all keys.
func (c *KeyCache) Clear() { c.slots.Store(nil) }

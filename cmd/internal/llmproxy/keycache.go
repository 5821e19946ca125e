package llmproxy

import (
	"context"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

const (
	// keyTTL is the longest time for which a lookup is reused, and so the delay of a revocation.
	keyTTL = 500 * time.Millisecond
	// lookupTimeout is long enough for another node to take over from a key's owner that has crashed.
	lookupTimeout = 2 * time.Second
	// maxLookups bounds the concurrent lookups of keys that were not valid lately, so that a caller who
	// guesses keys cannot keep their owners busy.
	maxLookups = 64
	// maxCachedKeys bounds each of the cache's two generations.
	maxCachedKeys = 1 << 15
)

// A keyCache looks up API keys, and remembers the valid ones. Unlike the cache of checks, it never
// answers from an expired entry, even if the key's owner is unreachable.
type keyCache struct {
	keys    Keys
	lookups chan struct{} // a semaphore

	mu                sync.Mutex
	current, previous map[policy.KeyHash]cachedKey
}

type cachedKey struct {
	owner   *policy.APIKey
	expires time.Time
}

func newKeyCache(keys Keys) *keyCache {
	return &keyCache{keys: keys, lookups: make(chan struct{}, maxLookups), current: map[policy.KeyHash]cachedKey{}}
}

// find returns the owner of a key if the verdict is KeyValid.
func (c *keyCache) find(ctx context.Context, hash policy.KeyHash) (*policy.APIKey, policy.KeyVerdict) {
	cached, wasValid := c.get(hash)
	now := time.Now()
	if now.Before(cached.expires) && !cached.owner.HasExpired(now) {
		return cached.owner, policy.KeyValid
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if !wasValid {
		select {
		case c.lookups <- struct{}{}:
			defer func() { <-c.lookups }()
		case <-ctx.Done():
			return nil, policy.KeyUnchecked
		}
	}
	owner, verdict := c.keys.FindAPIKey(ctx, hash)
	switch {
	case verdict == policy.KeyValid:
		c.put(hash, cachedKey{owner, now.Add(keyTTL)})
	case wasValid && verdict != policy.KeyUnchecked:
		c.forget(hash)
	}
	return owner, verdict
}

func (c *keyCache) get(hash policy.KeyHash) (k cachedKey, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k, ok = c.current[hash]; !ok {
		k, ok = c.previous[hash]
	}
	return k, ok
}

func (c *keyCache) put(hash policy.KeyHash, k cachedKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.current) >= maxCachedKeys {
		c.previous, c.current = c.current, map[policy.KeyHash]cachedKey{}
	}
	c.current[hash] = k
}

func (c *keyCache) forget(hash policy.KeyHash) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.current, hash)
	delete(c.previous, hash)
}

package apikeys

import (
	"maps"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// FinishWithin is how long the requests of an API key can still be refunded and charged after it was
// revoked or has expired.
const FinishWithin = 24 * time.Hour

// Removed remembers the API keys that were removed from the policies, for FinishWithin. The zero value is
// ready for use, and safe for concurrent use.
type Removed struct {
	mu   sync.Mutex
	keys map[policy.KeyHash]policy.APIKey // ExpiresAt is when each stopped working
}

// Record notes the keys that previous lists and next does not.
func (r *Removed) Record(previous, next *policy.Set, now time.Time) {
	r.Forget(func(k *policy.APIKey) bool { return now.Sub(k.ExpiresAt) >= FinishWithin })
	if previous.APIKeys() == nil || next.APIKeys() == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keys == nil {
		r.keys = make(map[policy.KeyHash]policy.APIKey)
	}
	for _, k := range previous.APIKeys().Keys {
		if next.APIKey(k.Hash) == nil {
			r.keys[k.Hash] = Ended(&k, now)
		}
	}
}

// Find returns a removed key, or nil. The caller checks how long ago it has ended.
func (r *Removed) Find(hash policy.KeyHash) *policy.APIKey {
	r.mu.Lock()
	defer r.mu.Unlock()
	if k, ok := r.keys[hash]; ok {
		return &k
	}
	return nil
}

// Forget drops the selected keys.
func (r *Removed) Forget(selects func(*policy.APIKey) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.keys, func(_ policy.KeyHash, k policy.APIKey) bool { return selects(&k) })
}

// Ended returns what is remembered of a key that is revoked now: its owner, its networks, and in ExpiresAt
// when it stopped working.
func Ended(k *policy.APIKey, now time.Time) policy.APIKey {
	if k.HasExpired(now) {
		now = k.ExpiresAt
	}
	return policy.APIKey{Hash: k.Hash, User: k.User, Tenant: k.Tenant, Tier: k.Tier, Addresses: k.Addresses, ExpiresAt: now}
}

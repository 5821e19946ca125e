package rules

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// tierChanges records when API keys last changed their tier. The previous tier of a stored key is
// unknown, so the refund of an earlier check assumes that it may have been any tier.
type tierChanges struct {
	mu      sync.Mutex
	at      map[policy.KeyHash]bucket.Instant
	evicted *bucket.Instant // the latest change among the keys that were evicted
}

const maxTierChanges = 1 << 16

func (r *tierChanges) record(h policy.KeyHash, at bucket.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.at) == maxTierChanges {
		latest := at
		for _, other := range r.at {
			latest = max(latest, other)
		}
		r.at, r.evicted = nil, &latest
	}
	if r.at == nil {
		r.at = make(map[policy.KeyHash]bucket.Instant)
	}
	if earlier, known := r.at[h]; !known || at > earlier {
		r.at[h] = at
	}
}

// since reports whether the key's tier may have changed after the given instant.
func (r *tierChanges) since(h policy.KeyHash, check bucket.Instant) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, known := r.at[h]
	return known && at > check || r.evicted != nil && *r.evicted > check
}

func (r *tierChanges) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.at, r.evicted = nil, nil
}

// recordListed records the API keys that next lists for the first time, or with a different tier.
func (r *tierChanges) recordListed(previous, next *policy.Set, now bucket.Instant) {
	if keys := next.APIKeys(); keys != nil {
		for _, k := range keys.Keys {
			if prev := previous.APIKey(k.Hash); prev == nil || prev.Tier != k.Tier {
				r.record(k.Hash, now)
			}
		}
	}
}

// NoteStoredKey records that a stored API key may have had a different tier until the given time
// ago.
func (s *Set) NoteStoredKey(h policy.KeyHash, ago time.Duration) {
	if b := s.builder; b.Now != nil {
		b.tierChanges.record(h, b.Now()-bucket.Instant(ago))
	}
}

// tierNames returns the tiers of p, plus "" for no tier. p may be nil.
func tierNames(p *policy.Policy) []string {
	if p == nil {
		return []string{""}
	}
	return append(slices.Collect(maps.Keys(p.Tiers)), "")
}

// inTier returns a copy of a request with another tier.
func inTier(req *policy.Request, tier string) policy.Request {
	copied, user := *req, &policy.APIKey{Tier: tier}
	if req.User != nil {
		user.User, user.Tenant = req.User.User, req.User.Tenant
	}
	copied.User = user
	return copied
}

package rules

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// retiered remembers when API keys last got another tier. The former tier is not known of stored keys, so
// the refund of an earlier check assumes that it may have been any.
type retiered struct {
	mu  sync.Mutex
	at  map[policy.KeyHash]bucket.Instant
	all *bucket.Instant // stands for the keys that had no room
}

const maxRetiered = 1 << 16

func (r *retiered) note(h policy.KeyHash, at bucket.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.at) == maxRetiered {
		latest := at
		for _, other := range r.at {
			latest = max(latest, other)
		}
		r.at, r.all = nil, &latest
	}
	if r.at == nil {
		r.at = make(map[policy.KeyHash]bucket.Instant)
	}
	r.at[h] = at
}

func (r *retiered) since(h policy.KeyHash, check bucket.Instant) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, known := r.at[h]
	return known && at > check || r.all != nil && *r.all > check
}

func (r *retiered) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.at, r.all = nil, nil
}

// noteListed notes the API keys that next lists for the first time, or with another tier.
func (r *retiered) noteListed(previous, next *policy.Set, now bucket.Instant) {
	if keys := next.APIKeys(); keys != nil {
		for _, k := range keys.Keys {
			if was := previous.APIKey(k.Hash); was == nil || was.Tier != k.Tier {
				r.note(k.Hash, now)
			}
		}
	}
}

// NoteStoredKey notes that a stored API key may have had another tier until some time ago.
func (s *Set) NoteStoredKey(h policy.KeyHash, ago time.Duration) {
	if b := s.builder; b.Now != nil {
		b.retiered.note(h, b.Now()-bucket.Instant(ago))
	}
}

// tierNames returns the tiers of a policy, which may be nil, and "" for none.
func tierNames(p *policy.Policy) []string {
	if p == nil {
		return []string{""}
	}
	return append(slices.Collect(maps.Keys(p.Tiers)), "")
}

// inTier returns a copy of a request with another tier.
func inTier(req *policy.Request, tier string) policy.Request {
	with, user := *req, &policy.APIKey{Tier: tier}
	if req.User != nil {
		user.User, user.Tenant = req.User.User, req.User.Tenant
	}
	with.User = user
	return with
}

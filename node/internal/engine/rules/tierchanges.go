package rules

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// AnyTier stands for a former tier that is unknown. No tier has this name.
const AnyTier = "\x00"

// tierChanges records when API keys and customers left their tiers.
type tierChanges struct {
	mu      sync.Mutex
	at      map[policy.KeyHash]map[string]bucket.Instant // by key and tier
	evicted *bucket.Instant                              // the latest change among the keys that were evicted
}

const maxTierChanges = 1 << 16

func (r *tierChanges) record(h policy.KeyHash, tier string, at bucket.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.at) == maxTierChanges {
		latest := at
		for _, tiers := range r.at {
			for _, other := range tiers {
				latest = max(latest, other)
			}
		}
		r.at, r.evicted = nil, &latest
	}
	if r.at == nil {
		r.at = make(map[policy.KeyHash]map[string]bucket.Instant)
	}
	if r.at[h] == nil {
		r.at[h] = make(map[string]bucket.Instant)
	}
	if earlier, known := r.at[h][tier]; !known || at > earlier {
		r.at[h][tier] = at
	}
}

// since returns the tiers that a key has left after the given instant. They may include AnyTier.
func (r *tierChanges) since(h policy.KeyHash, check bucket.Instant) (tiers []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.evicted != nil && *r.evicted > check {
		return []string{AnyTier}
	}
	for tier, at := range r.at[h] {
		if at > check {
			tiers = append(tiers, tier)
		}
	}
	return tiers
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
			if prev := previous.APIKey(k.Hash); prev == nil {
				r.record(k.Hash, AnyTier, now)
			} else if prev.Tier != k.Tier {
				r.record(k.Hash, prev.Tier, now)
			}
		}
	}
}

// NoteFormerTier records that a stored API key or a customer had a tier until the given time ago.
func (s *Set) NoteFormerTier(h policy.KeyHash, tier string, ago time.Duration) {
	if b := s.builder; b.Now != nil {
		b.tierChanges.record(h, tier, b.Now()-bucket.Instant(ago))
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

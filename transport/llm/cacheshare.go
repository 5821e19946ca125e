package llm

import (
	"hash/maphash"
	"sync"
)

// maxTenants is the number of tenants whose share of cached input is kept.
const maxTenants = 1 << 16

// cacheShares learns which part of each tenant's recent input the provider has read from its cache. The
// zero value is ready to use.
type cacheShares struct {
	mu       sync.Mutex
	byTenant map[uint64]cacheShare
}

// A cacheShare is a pair of exponentially decaying sums, so that long prompts weigh most.
type cacheShare struct{ cached, input float64 }

// tenantOf returns a hash of a call's tenant or user, or else of all attributes that may identify its caller.
func tenantOf(attributes map[string]string) (hash uint64) {
	for _, name := range [...]string{"tenant", "user"} {
		if value := attributes[name]; value != "" {
			return maphash.Comparable(modelSeed, [2]string{name, value})
		}
	}
	for name, value := range attributes {
		if name != "route" && name != "model" {
			hash ^= maphash.Comparable(modelSeed, [2]string{name, value})
		}
	}
	return hash
}

// of estimates how much of an input was cached.
func (s *cacheShares) of(tenant uint64, input int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	sums := s.byTenant[tenant]
	return min(input, int64(float64(input)*sums.cached/max(sums.input, 1)))
}

func (s *cacheShares) learn(tenant uint64, u *Usage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sums, known := s.byTenant[tenant]
	switch {
	case known:
	case u.CachedInput == 0:
		return
	case s.byTenant == nil:
		s.byTenant = make(map[uint64]cacheShare)
	case len(s.byTenant) >= maxTenants:
		for other := range s.byTenant { // evict a random entry
			delete(s.byTenant, other)
			break
		}
	}
	s.byTenant[tenant] = cacheShare{sums.cached*decay + float64(u.CachedInput), sums.input*decay + float64(u.Input)}
}

package page

import (
	"maps"
	"sync"
	"time"
)

// A responseCache shares responses among all viewers for a short time, so that the cluster is
// queried once for all of them. The zero value is ready for use.
type responseCache struct {
	mu      sync.Mutex
	entries map[string]cacheEntry
}

type cacheEntry struct {
	expires time.Time
	get     func() ([]byte, error)
}

// get returns the cached response for key. On a miss it calls compute and caches the result for
// ttl. Concurrent callers share one call of compute.
func (s *responseCache) get(key string, ttl time.Duration, compute func() ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	now := time.Now()
	maps.DeleteFunc(s.entries, func(_ string, e cacheEntry) bool { return !now.Before(e.expires) })
	e, ok := s.entries[key]
	if !ok {
		e = (cacheEntry{now.Add(ttl), sync.OnceValues(compute)})
		if s.entries == nil {
			s.entries = make(map[string]cacheEntry)
		}
		s.entries[key] = e
	}
	s.mu.Unlock()
	return e.get()
}

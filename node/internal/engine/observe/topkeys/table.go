package topkeys

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// A Table has sets*ways entries.
	sets, ways = 32, 16
	// Counts expire in steps.
	step, steps = 30 * time.Second, 10
)

// A Key is a key with its recent events. Name is "" if it is unknown.
type Key struct {
	ID           bucket.ID
	Policy, Name string
	Count        int64
}

// A Table counts one kind of event. The zero value is ready for use. It is safe for concurrent use.
type Table struct{ sets [sets]set }

type set struct {
	sync.Mutex
	entries []entry
	step    int64 // the current one
}

type entry struct {
	Key
	counts [steps]int64
}

// advance drops the counts that have expired at now.
func (s *set) advance(now time.Duration) {
	current := int64(now / step)
	for s.step = max(s.step, current-steps); s.step < current; s.step++ {
		for i := range s.entries {
			e := &s.entries[i]
			expired := &e.counts[(s.step+1)%steps]
			e.Count -= *expired
			*expired = 0
		}
		s.entries = slices.DeleteFunc(s.entries, func(e entry) bool { return e.Count == 0 })
	}
}

// Add counts an event. It calls name only if the key's entry has none.
func (t *Table) Add(now time.Duration, id bucket.ID, policy string, name func() string) {
	s := &t.sets[id.Lo%sets]
	s.Lock()
	defer s.Unlock()
	s.advance(now)
	e := s.entryFor(id)
	if e == nil {
		return
	}
	if e.Name == "" {
		e.Policy = strings.Clone(policy) // the name of an inline limit is part of its request
		e.Name = name()
	}
	e.Count++
	e.counts[s.step%steps]++
}

// entryFor returns the entry of a key, or nil if it gets none.
func (s *set) entryFor(id bucket.ID) *entry {
	least := 0
	fewest := int64(math.MaxInt64)
	for i := range s.entries {
		e := &s.entries[i]
		if e.ID == id {
			return e
		}
		if e.Count < fewest {
			least = i
			fewest = e.Count
		}
	}
	if len(s.entries) < ways {
		least = len(s.entries)
		s.entries = append(s.entries, entry{})
	} else if rand.Int64N(ways*fewest) != 0 {
		return nil
	}
	s.entries[least] = entry{Key: Key{ID: id}}
	return &s.entries[least]
}

// Top returns up to limit keys of a policy, or of all if it is empty, with the most events first.
func (t *Table) Top(now time.Duration, policy string, limit int) (keys []Key) {
	t.each(func(s *set) {
		s.advance(now)
		for i := range s.entries {
			if k := s.entries[i].Key; policy == "" || k.Policy == policy {
				keys = append(keys, k)
			}
		}
	})
	slices.SortStableFunc(keys, func(a, b Key) int { return cmp.Compare(b.Count, a.Count) })
	return keys[:min(len(keys), limit)]
}

// Forget removes the keys whose name contains the given text.
func (t *Table) Forget(substr string) {
	t.each(func(s *set) {
		s.entries = slices.DeleteFunc(s.entries, func(e entry) bool { return strings.Contains(e.Name, substr) })
	})
}

func (t *Table) each(do func(*set)) {
	for i := range t.sets {
		s := &t.sets[i]
		s.Lock()
		do(s)
		s.Unlock()
	}
}

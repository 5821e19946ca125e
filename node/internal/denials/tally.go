package denials

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"
)

// Tally says who has taken how much of one limit of one key, for a while.
type Tally struct {
	First, Last             time.Time
	Taken                   int64
	Routes, Models, Callers Shares

	limit   Limit
	key     string
	ends    time.Time // then the next one begins
	matters time.Time // until then it may be the reason for a denial
}

// Share is what was taken under one name, at least.
type Share struct {
	Name  string
	Taken int64

	weight int64 // Taken, and the weight of the share whose place it has got
}

// Shares has the largest shares, by the Space-Saving algorithm: a name that has taken more than one part in maxShares is always there.
type Shares []Share

const maxShares = 8

func (all *Shares) add(name string, taken int64) {
	if name = cut(name); name == "" {
		return
	}
	least := 0
	for i := range *all {
		s := &(*all)[i]
		if s.Name == name {
			s.Taken, s.weight = plus(s.Taken, taken), plus(s.weight, taken)
			return
		}
		if s.weight < (*all)[least].weight {
			least = i
		}
	}
	if len(*all) < maxShares {
		*all, least = append(*all, Share{}), len(*all)
	}
	(*all)[least] = Share{strings.Clone(name), taken, plus((*all)[least].weight, taken)}
}

// merge adds other shares, and sorts all, the largest first.
func (all *Shares) merge(others Shares) {
	for _, o := range others {
		if i := slices.IndexFunc(*all, func(s Share) bool { return s.Name == o.Name }); i >= 0 {
			(*all)[i].Taken = plus((*all)[i].Taken, o.Taken)
		} else {
			*all = append(*all, o)
		}
	}
	slices.SortFunc(*all, func(a, b Share) int { return cmp.Or(cmp.Compare(b.Taken, a.Taken), cmp.Compare(a.Name, b.Name)) })
}

func plus(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

// Merge adds another tally of the same limit.
func (t *Tally) Merge(o *Tally) {
	if o.Taken == 0 {
		return
	}
	if t.Taken == 0 || o.First.Before(t.First) {
		t.First = o.First
	}
	if o.Last.After(t.Last) {
		t.Last = o.Last
	}
	t.Taken = plus(t.Taken, o.Taken)
	t.Routes.merge(o.Routes)
	t.Models.merge(o.Models)
	t.Callers.merge(o.Callers)
}

// Count adds what a request has taken to the open tally of a limit. It is false if there is none: call Open, and then Count again.
func (b *Book) Count(now time.Time, l Limit, r *Request, taken int64) bool {
	s := b.shard(l.Key)
	s.Lock()
	defer s.Unlock()
	t := s.open[l]
	if t == nil || !now.Before(t.ends) {
		return false
	}
	t.Last, t.Taken = now, plus(t.Taken, taken)
	t.Routes.add(r.Route, taken)
	t.Models.add(r.Model, taken)
	t.Callers.add(r.Caller, taken)
	return true
}

// Open begins a tally that ends at a time, for a limit with a window. key is the key as people read it.
func (b *Book) Open(now, ends time.Time, window time.Duration, l Limit, key string) {
	t := &Tally{First: now, limit: l, key: strings.Clone(cut(key)), ends: ends, matters: ends.Add(window)}
	s := b.shard(l.Key)
	s.Lock()
	defer s.Unlock()
	if len(s.tallies) == maxTallies {
		s.dropTally(s.tallies[0])
		s.tallies[0], s.tallies = nil, s.tallies[1:]
	}
	s.tallies, s.open[l] = append(s.tallies, t), t
}

// dropTally takes a tally out of the index. It is always true.
func (s *shard) dropTally(t *Tally) bool {
	if s.open[t.limit] == t {
		delete(s.open, t.limit)
	}
	return true
}

// Sum returns the sum of the tallies of a limit that overlap a span of time.
func (b *Book) Sum(l Limit, from, until time.Time) (sum Tally) {
	s := b.shard(l.Key)
	s.Lock()
	defer s.Unlock()
	for _, t := range s.tallies {
		if t.limit == l && !t.Last.Before(from) && !t.First.After(until) {
			sum.Merge(t)
		}
	}
	return sum
}

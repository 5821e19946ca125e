package denials

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"
)

// A Tally breaks down the usage of one limit of one key during a period.
type Tally struct {
	First, Last             time.Time
	Taken                   int64
	Routes, Models, Callers Shares

	limit         Limit
	key           string
	ends          time.Time // when the next tally begins
	relevantUntil time.Time // until then the usage may explain a denial
}

// A Share is a lower bound on the usage under one name.
type Share struct {
	Name  string
	Taken int64

	weight int64 // Taken, plus the weight of the share that this one evicted
}

// Shares tracks the largest shares with the Space-Saving algorithm. A name with more than
// 1/maxShares of the usage is always present.
type Shares []Share

const maxShares = 8

func (all *Shares) add(name string, taken int64) {
	if name = truncate(name); name == "" {
		return
	}
	least := 0
	for i := range *all {
		s := &(*all)[i]
		if s.Name == name {
			s.Taken, s.weight = saturatingAdd(s.Taken, taken), saturatingAdd(s.weight, taken)
			return
		}
		if s.weight < (*all)[least].weight {
			least = i
		}
	}
	if len(*all) < maxShares {
		*all, least = append(*all, Share{}), len(*all)
	}
	(*all)[least] = Share{strings.Clone(name), taken, saturatingAdd((*all)[least].weight, taken)}
}

// merge adds others to the shares and sorts them, largest first.
func (all *Shares) merge(others Shares) {
	for _, o := range others {
		if i := slices.IndexFunc(*all, func(s Share) bool { return s.Name == o.Name }); i >= 0 {
			(*all)[i].Taken = saturatingAdd((*all)[i].Taken, o.Taken)
		} else {
			*all = append(*all, o)
		}
	}
	slices.SortFunc(*all, func(a, b Share) int {
		return cmp.Or(cmp.Compare(b.Taken, a.Taken), cmp.Compare(a.Name, b.Name))
	})
}

func saturatingAdd(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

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
	t.Taken = saturatingAdd(t.Taken, o.Taken)
	t.Routes.merge(o.Routes)
	t.Models.merge(o.Models)
	t.Callers.merge(o.Callers)
}

// Count adds a request's usage to the open tally of l. If there is none, it returns false: call
// Open, and then Count again.
func (l *Log) Count(now time.Time, limit Limit, r *Request, taken int64) bool {
	s := l.shard(limit)
	s.Lock()
	defer s.Unlock()
	t := s.open[limit]
	if t == nil || !now.Before(t.ends) {
		return false
	}
	t.Last, t.Taken = now, saturatingAdd(t.Taken, taken)
	t.Routes.add(r.Route, taken)
	t.Models.add(r.Model, taken)
	t.Callers.add(r.Caller, taken)
	return true
}

// Open starts a tally for l that lasts until ends. window is the limit's window, and key the key's
// readable name.
func (l *Log) Open(now, ends time.Time, window time.Duration, limit Limit, key string) {
	t := &Tally{First: now, limit: limit, key: strings.Clone(truncate(key)), ends: ends, relevantUntil: ends.Add(window)}
	s := l.shard(limit)
	s.Lock()
	defer s.Unlock()
	if len(s.tallies) == maxTallies {
		s.dropTally(s.tallies[0])
		s.tallies[0], s.tallies = nil, s.tallies[1:]
	}
	s.tallies, s.open[limit] = append(s.tallies, t), t
}

// dropTally removes a tally from the index. It returns true for use in slices.DeleteFunc.
func (s *shard) dropTally(t *Tally) bool {
	if s.open[t.limit] == t {
		delete(s.open, t.limit)
	}
	return true
}

// Sum merges the tallies of l that overlap the given interval.
func (l *Log) Sum(limit Limit, from, until time.Time) (sum Tally) {
	limit.Shadow = false // usage is tallied in either mode
	s := l.shard(limit)
	s.Lock()
	defer s.Unlock()
	for _, t := range s.tallies {
		if t.limit == limit && !t.Last.Before(from) && !t.First.After(until) {
			sum.Merge(t)
		}
	}
	return sum
}

package denials

import (
	"cmp"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// each calls do for the denials of a shard since a time, the newest first.
func (s *shard) each(since time.Time, do func(*Denial)) {
	s.Lock()
	defer s.Unlock()
	for _, d := range slices.Backward(s.denials) {
		if d.Time.Before(since) {
			return
		}
		do(d)
	}
}

// MostDenied returns the latest denial of each of the most denied keys, of a policy or of all. Its Count is that of all its denials since a time.
func (b *Book) MostDenied(since time.Time, policy string, most int) (found []Denial) {
	type sum struct {
		latest *Denial
		count  int64
	}
	var sums []sum
	at := make(map[Limit]int)
	for i := range b.shards {
		clear(at)
		b.shards[i].each(since, func(d *Denial) {
			if d.Key == (bucket.ID{}) || policy != "" && d.Policy != policy {
				return
			}
			if j, ok := at[d.Limit]; ok {
				sums[j].count += d.count.Load()
			} else {
				at[d.Limit], sums = len(sums), append(sums, sum{d, d.count.Load()})
			}
		})
		slices.SortStableFunc(sums, func(a, b sum) int { return cmp.Compare(b.count, a.count) })
		sums = sums[:min(len(sums), most)]
	}
	for _, s := range sums {
		d := s.latest
		found = append(found, Denial{Limit: d.Limit, Request: d.Request, Decision: d.Decision, Time: d.Time, Began: d.Began, Count: s.count})
	}
	return found
}

// Latest returns a copy of the latest denial whose key, part of a key or tenant has a name, or nil.
func (b *Book) Latest(now time.Time, name string) (found *Denial) {
	name = cut(name)
	for i := range b.shards {
		b.shards[i].each(now.Add(-b.keep), func(d *Denial) {
			r := &d.Request
			if (r.Key == name || r.Tenant == name || slices.Contains(r.Parts, name)) && (found == nil || d.Time.After(found.Time)) {
				found = d.counted()
			}
		})
	}
	return found
}

// Course counts the denials of one limit of a key in some steps of time.
func (b *Book) Course(l Limit, from time.Time, step time.Duration, steps int) []int64 {
	counts := make([]int64, steps)
	b.shard(l.Key).each(from, func(d *Denial) {
		if i := int(d.Time.Sub(from) / step); d.Limit == l && i < steps {
			counts[i] += d.count.Load()
		}
	})
	return counts
}

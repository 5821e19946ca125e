package rules

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Denials counts what one limit has denied. It is striped as Counts is.
type Denials struct {
	stripes [4]struct {
		atomic.Uint64
		_ [56]byte
	}
	// Latest is a recent denial, or nil.
	Latest atomic.Pointer[Denial]
}

// Denial names a denial.
type Denial struct {
	ID   policy.DenialID
	Time time.Time
}

// Add counts a denial of a key in a partition.
func (d *Denials) Add(partition int) { d.stripes[uint(partition)%uint(len(d.stripes))].Add(1) }

// Sum returns the count.
func (d *Denials) Sum() (sum uint64) {
	for i := range d.stripes {
		sum += d.stripes[i].Load()
	}
	return sum
}

func (c *Counts) denialsOf(limit string) *Denials {
	d, ok := c.byLimit.Load(limit)
	if !ok {
		d, _ = c.byLimit.LoadOrStore(limit, new(Denials))
	}
	return d.(*Denials)
}

// Limits yields the counters of all limits that the policy has ever had, by name.
func (c *Counts) Limits(yield func(string, *Denials) bool) {
	c.byLimit.Range(func(name, d any) bool { return yield(name.(string), d.(*Denials)) })
}

// DenialsOf returns the counter of the limit with a name. It is nil if there is no such limit, and if the plan is inline.
func (p *Plan) DenialsOf(limit string) *Denials {
	for i := range p.spoken {
		if p.spoken[i].name == limit {
			return p.spoken[i].denials
		}
	}
	return nil
}

// Limit is one limit of a policy, as the first variant has it that has it at all.
type Limit struct {
	*policy.Limit
	Policy  *policy.Policy
	Text    string
	Tag     uint64
	Denials *Denials
	// HasQueue says that it is the first limit of a plan with a queue.
	HasQueue bool
}

func (s *Set) listLimits() (all []Limit) {
	for _, name := range s.Policies.Names() {
		first, counts := len(all), s.builder.Counters.Of(name)
		for _, v := range s.rules[name].Policy.Variants() {
			for i := range v.Limits {
				l := &v.Limits[i]
				if !v.Lacks(i) && !slices.ContainsFunc(all[first:], func(known Limit) bool { return known.Name == l.Name }) {
					all = append(all, Limit{l, v, v.LimitText(i), tagOf(name, l.Name), counts.denialsOf(l.Name), leads(v.Enforced(), l) || leads(v.InFlight(), l)})
				}
			}
		}
		if pl := s.rules[name].Library; pl != nil && !slices.ContainsFunc(all[first:], func(l Limit) bool { return l.Name == LibraryLimit }) {
			all = append(all, Limit{&pl.Limits[0], pl.Policy, "as set in the library", tagOf(name, LibraryLimit), counts.denialsOf(LibraryLimit), false})
		}
	}
	return all
}

func leads(part *policy.Policy, l *policy.Limit) bool {
	return part != nil && part.HasQueue() && part.Limits[0].Name == l.Name
}

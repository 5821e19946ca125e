package rules

import (
	"iter"
	"reflect"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// The repetition and the refund of a request belong to the keys and the bill that it had when it was
// admitted. To find those, a node keeps the Sets that it has replaced.

// A formerSet is a replaced Set under which some request had other keys, or another bill, than under
// its successor.
type formerSet struct {
	set   *Set
	until bucket.Instant
}

// recordFormer keeps previous if it differs from next in that way. previous may be nil.
func (b *Builder) recordFormer(previous, next *Set) {
	if previous == nil || len(previous.rules) == 0 || b.Now == nil {
		return
	}
	if reflect.DeepEqual(previous.scope(), next.scope()) && !previous.hasPartsBeyond(next) && !next.hasPartsBeyond(previous) {
		return
	}
	var all []formerSet
	if known := b.former.Load(); known != nil {
		all = (*known)[max(len(*known)+1-maxReplaced, 0):]
	}
	all = append(slices.Clone(all), formerSet{previous, b.Now()})
	b.former.Store(&all)
}

// Former yields the Sets that were replaced within the given time, oldest first. It omits those that
// gave every request the same keys and the same bill as their successor.
func (b *Builder) Former(within time.Duration) iter.Seq[*Set] {
	return func(yield func(*Set) bool) {
		all := b.former.Load()
		for i := 0; all != nil && i < len(*all); i++ {
			if f := (*all)[i]; time.Duration(b.Now()-f.until) < within && !yield(f.set) {
				return
			}
		}
	}
}

// Charged returns the Set that gave a refund's check its keys and its bill, or nil if the current one
// gives it the same.
func (b *Builder) Charged(refund *policy.Request) *Set {
	if refund.Refund {
		for set := range b.Former(refund.Ago) {
			return set
		}
	}
	return nil
}

// scope returns the settings that select the policies of a request, its keys and its bill.
func (s *Set) scope() policy.Definition {
	d := s.Policies.Definition()
	for i, p := range d.Policies {
		d.Policies[i] = policy.Policy{
			Name: p.Name, When: p.When, Not: p.Not, Key: p.Key, OnMissing: p.OnMissing, With: p.With,
			Replaces: p.Replaces, Weights: p.Weights, Usage: p.Usage,
		}
	}
	return policy.Definition{Attributes: d.Attributes, Units: d.Units, Prices: d.Prices, Exempt: d.Exempt, Policies: d.Policies}
}

// hasPartsBeyond reports whether a policy may give some request a kind of limit, and so a key, that it
// lacks under other. Both Sets have the same policies.
func (s *Set) hasPartsBeyond(other *Set) bool {
	for name, r := range s.rules {
		o := other.rules[name]
		for part := range ShadowInFlight + 1 {
			has := func(plans Plans) bool { return plans.all()[part] != nil }
			lacks := func(plans Plans) bool { return !has(plans) }
			if slices.ContainsFunc(r.plans, has) && slices.ContainsFunc(o.plans, lacks) && gainsLimits(o.Policy, r.Policy) {
				return true
			}
		}
	}
	return false
}

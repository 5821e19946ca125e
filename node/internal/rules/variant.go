package rules

import (
	"cmp"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Variant identifies the plan of a request among those of its policy, at any node and in later revisions.
type Variant struct {
	// Label is a hash of the name of the tier or override that the request has got. It applies only if Key is 0.
	Label uint32
	// Key and Tier are the hashed policy.Policy.Selectors, so they also find a tier or an override that is
	// added later. Tier is 0 if the request has none.
	Key, Tier uint64
	Day       uint8
}

// A Hasher hashes selectors with a secret, in the same way at all nodes.
type Hasher interface{ RequestNumber(string) uint64 }

// VariantFor returns the variant that the plan is for a request. If the plan comes from a stored override,
// base is the plan without that; else it is nil.
func (p *Plan) VariantFor(base *Plan, req *policy.Request, h Hasher) Variant {
	base = cmp.Or(base, p)
	key, tier := base.Policy.Selectors(req)
	v := Variant{Label: base.label, Key: h.RequestNumber(key), Day: p.Policy.BillingDay(req)}
	if tier != "" {
		v.Tier = h.RequestNumber(tier)
	}
	return v
}

// selectors finds the selectors of a rule by their hashes.
type selectors struct {
	once   sync.Once
	byHash map[uint64]string
}

// PlanOf returns the plan with a part of a policy, or nil if the variant has none. A plan of concurrency
// limits may lack them all. If only a label is known and that is gone, it is the plan of another variant: all
// have the same limits, by name.
func (s *Set) PlanOf(policy uint32, part Part, v Variant, h Hasher) *Plan {
	r := s.byHash[policy]
	if r == nil || part > ShadowInFlight {
		return nil
	}
	number := r.numberOf(v, h)
	if p := r.plans[number].all()[part]; p != nil {
		return p.OnDay(v.Day)
	}
	if part == InFlight && v.Key != 0 {
		return r.slotless(number)
	}
	for _, of := range r.plans {
		if p := of.all()[part]; p != nil && v.Key == 0 {
			return p.OnDay(v.Day)
		}
	}
	return nil
}

// numberOf returns the index of a variant in r.plans.
func (r *Rule) numberOf(v Variant, h Hasher) int {
	if v.Key == 0 || len(r.plans) == 1 {
		return r.byLabel[v.Label]
	}
	s := &r.selectors
	s.once.Do(func() {
		s.byHash = make(map[uint64]string)
		for value := range r.Policy.SelectorValues() {
			s.byHash[h.RequestNumber(value)] = value
		}
	})
	number, _ := r.Policy.Select(s.byHash[v.Key], s.byHash[v.Tier]).Variant()
	return number
}

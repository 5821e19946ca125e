package rules

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/apikeys"
	"github.com/drossel-dev/drossel/node/internal/central"
)

// Builder makes plans. All fields but Now are required.
type Builder struct {
	Limits   *table.Limits
	Counters *Counters
	Logger   *slog.Logger
	// Now is the clock by which refunds leave out limits that are newer than their checks.
	Now func() bucket.Instant

	history  atomic.Pointer[history]
	retiered retiered
}

// Set is a set of policies as a node applies it. It is immutable, but for what was logged, and replaced as a whole by the next.
type Set struct {
	// Policies are what it was made of.
	Policies *policy.Set

	// APIKeys remembers whose keys requests have brought. It is nil if the policies have no APIKeys.
	APIKeys *apikeys.Cache

	// Limits returns the limits of all policies. The list is shared.
	Limits func() []Limit

	builder *Builder
	version uint64 // of its limits
	rules   map[string]*Rule
	few     []*Rule               // all rules by name, if there are at most maxFew
	byHash  map[uint32]*Rule      // by the hash of the policy's name
	groups  map[*table.Group]bool // the limits of all plans
	// Closes says that some limits admit nothing while it is not known who decides (policy.UnreachableDeny).
	Closes bool
	// closed has the tags of those limits.
	closed map[uint64]bool
	// Meters says that some policy has usage, and MetersExactly that some of that is exact.
	Meters, MetersExactly bool
	// exempts says that some requests are exempt: those that name a policy have to be looked at as well.
	exempts bool
	// replaces says that some policy takes the place of others.
	replaces bool
	anyOpen  bool     // the breaker of some policy is open
	misspelt sync.Map // tiers of which a misspelt one was logged
}

// Rule is one policy of a Set.
type Rule struct {
	Set    *Set
	Policy *policy.Policy
	// Only is the plan of every request, if the policy has no variants, no limits in shadow mode or with conditions, and no others are
	// decided with it, and its breaker is closed; else it is nil.
	Only *Plan
	// Library counts the verdicts of limiter libraries. It is nil if the policy has no RedisKeys.
	Library *Plan
	// InFlight says that the policy has limits in flight.
	InFlight bool
	// Meters says that the policy has usage, or one that is decided with it.
	Meters bool
	// Sums says that the usage of the policy is summed up in memory, and that no others are decided with it.
	Sums bool

	toldPlain atomic.Bool // it was logged that those do not count plain checks

	plans     []Plans        // by variant
	byLabel   map[uint32]int // the number of each variant
	selectors selectors
	with      []*Rule // are decided with it
	overrides overridePlans
	counts    *Counts
	open      bool // its breaker
}

// Plans are those of one variant of a policy: of the limits that are enforced, and of those that are in shadow mode, and the same of limits in flight, which
// only reservations take from. Some of them may be nil, and all are if the variant is unlimited.
type Plans struct{ Enforced, Shadow, InFlight, ShadowInFlight *Plan }

func (p *Plans) all() [4]*Plan { return [...]*Plan{p.Enforced, p.Shadow, p.InFlight, p.ShadowInFlight} }

// Build prepares a set of policies. Counts of a policy go on. A limit of a higher version replaces one of a lower version.
func (b *Builder) Build(policies *policy.Set, version uint64) (*Set, error) {
	s := &Set{
		Policies: policies, builder: b, version: version, rules: make(map[string]*Rule), byHash: make(map[uint32]*Rule), groups: make(map[*table.Group]bool),
		exempts: policies.Exempts(), replaces: policies.Replaces(),
	}
	s.Limits = sync.OnceValue(s.listLimits)
	if policies.APIKeys() != nil {
		s.APIKeys = apikeys.New()
	}
	for _, name := range policies.Names() {
		p, err := policies.Policy(name)
		if err != nil {
			return nil, err
		}
		if s.rules[name], err = s.rule(p); err != nil {
			return nil, fmt.Errorf("policy %s: %w", name, err)
		}
	}
	if len(s.rules) <= maxFew {
		for _, name := range slices.Sorted(maps.Keys(s.rules)) {
			s.few = append(s.few, s.rules[name])
		}
	}
	for name, r := range s.rules {
		s.byHash[NameHash(name)] = r
	}
	for _, r := range s.rules {
		for _, name := range r.Policy.Together() {
			r.with = append(r.with, s.rules[name])
			r.Meters = r.Meters || s.rules[name].Policy.Usage != nil
		}
		if len(r.with) == 0 && len(r.plans) == 1 && r.plans[0].Shadow == nil && r.plans[0].Enforced != nil && !r.plans[0].Enforced.Queues &&
			r.Policy.OnMissing == policy.MissingRefuse && !r.Policy.IsConditional() && !policies.APIKeys().IsRequired() {
			r.Only = r.plans[0].Enforced
		}
	}
	return s, nil
}

func (s *Set) rule(p *policy.Policy) (r *Rule, err error) {
	r = &Rule{Set: s, Policy: p, byLabel: make(map[uint32]int)}
	if u := p.Usage; u != nil {
		s.Meters, s.MetersExactly = true, s.MetersExactly || u.Exact
		r.Meters, r.Sums = true, !u.Exact && !u.PerRequest && len(p.With) == 0
	}
	counts := s.builder.Counters.Of(p.Name)
	r.counts = counts
	if len(p.RedisKeys) > 0 {
		r.Library = libraryPlan(p, counts)
	}
	keys, shadowKeys := NewKeyCache(), (*KeyCache)(nil)
	if p.HasSecret() {
		keys = nil
	}
	for _, v := range p.Variants() {
		var of Plans
		if e := v.Enforced(); e != nil && !v.Unlimited {
			if of.Enforced, err = s.builder.plan(e, s.version, counts, keys, 0); err != nil {
				return nil, err
			}
			of.Enforced.setRule(r, "")
		}
		if e := v.Shadowed(); e != nil {
			if shadowKeys == nil && keys != nil {
				shadowKeys = NewKeyCache()
			}
			if of.Shadow, err = s.builder.plan(e, s.version, counts, shadowKeys, 0); err != nil {
				return nil, err
			}
		}
		if e := v.InFlight(); e != nil && !v.Unlimited {
			if of.InFlight, err = s.builder.plan(e, s.version, counts, nil, 0); err != nil {
				return nil, err
			}
			r.InFlight = true
			of.InFlight.setRule(r, "")
		}
		if e := v.ShadowedInFlight(); e != nil {
			if of.ShadowInFlight, err = s.builder.plan(e, s.version, counts, nil, 0); err != nil {
				return nil, err
			}
		}
		for _, p := range of.all() {
			if p == nil {
				continue
			}
			if p.Fallback.Denies >= 0 {
				if s.closed == nil {
					s.closed = make(map[uint64]bool)
				}
				s.Closes, s.closed[p.Group.Limits()[p.Fallback.Denies].Tag] = true, true
			}
			for _, form := range p.forms() {
				s.groups[form.Group] = true
			}
			r.byLabel[p.label] = len(r.plans)
		}
		r.plans = append(r.plans, of)
	}
	return r, nil
}

// MisspellsTier reports whether the tier of a request is a misspelt tier of the policies. It logs the first such request for each tier.
func (s *Set) MisspellsTier(req *policy.Request) bool {
	meant := s.Policies.MisspeltTier(req)
	if meant == "" {
		return false
	}
	if _, known := s.misspelt.Load(meant); known {
		return true
	}
	if _, known := s.misspelt.LoadOrStore(meant, true); !known {
		s.builder.Logger.Warn("requests have a tier that is spelt otherwise than in the policies, so its limits do not apply to them: use one spelling",
			"tier", req.Attribute(policy.TierAttribute), "policies_have", meant)
	}
	return true
}

// TellPlain logs the first plain check of a policy with limits in flight, which count only reservations.
func (r *Rule) TellPlain(req *policy.Request) {
	if req.CheckOnly || req.Refund || r.toldPlain.Load() || r.toldPlain.Swap(true) {
		return
	}
	r.Set.builder.Logger.Warn("protect or in_flight of a policy does nothing for requests that are only checked, as by Envoy and nginx: it counts what is reserved and settled, "+
		"which the middleware and the interceptor do by themselves", "policy", r.Policy.Name)
}

// PutInForce has buckets of limits that none of the policies has make room for others when there is none.
func (s *Set) PutInForce() { s.builder.Limits.InForce(s.version, s.tags) }

// tags yields the tags of all limits, some of them repeatedly.
func (s *Set) tags(yield func(uint64) bool) {
	for g := range s.groups {
		for _, l := range g.Limits() {
			if !yield(l.Tag) {
				return
			}
		}
	}
}

// ForgetKeys forgets the keys that are asked for often.
func (s *Set) ForgetKeys() {
	for _, r := range s.rules {
		for _, of := range r.plans {
			for _, p := range of.all() {
				if p != nil && p.Keys != nil {
					p.Keys.Clear()
				}
			}
		}
	}
}

// NameHash returns the hash of a policy's name by which reservations know it.
func NameHash(name string) uint32 { return uint32(xxhash.Sum64String(name)) }

// Part says which limits of a policy a plan has. Each part has buckets of its own.
type Part uint8

// The parts, in the order of Plans.
const (
	Enforced Part = iota
	Shadow
	InFlight
	ShadowInFlight
)

// Central returns the limits of the rule that Redis decides, of all variants: those that are enforced, or those in shadow mode.
// Variants that are the same keys in Redis are there once.
func (r *Rule) Central(shadow bool) (all []*central.Limits) {
	known := make(map[policy.Strictness]bool)
	for _, of := range r.plans {
		p := of.Enforced
		if shadow {
			p = of.Shadow
		}
		if p == nil || p.Central == nil || known[p.Policy.Strict] {
			continue
		}
		known[p.Policy.Strict] = !p.Policy.Strict.Approximate // else the keys have the windows of the limits
		all = append(all, p.Central)
	}
	return all
}

// Uses says whether limits are those of one of the policies.
func (s *Set) Uses(g *table.Group) bool { return s.groups[g] }

// maxFew is up to how many rules a linear search is faster than a map.
const maxFew = 4

// Rule returns the rule of a policy. The error wraps policy.ErrUnknownPolicy.
func (s *Set) Rule(name string) (*Rule, error) {
	for _, r := range s.few {
		if r.Policy.Name == name {
			return r, nil
		}
	}
	if r := s.rules[name]; r != nil {
		return r, nil
	}
	_, err := s.Policies.Policy(name)
	return nil, err
}

// FailsClosed reports whether the limit with a tag makes its plan deny while the owner is unreachable.
func (s *Set) FailsClosed(tag uint64) bool { return s.closed[tag] }

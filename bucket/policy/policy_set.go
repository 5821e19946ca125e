package policy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Set is a collection of policies with unique names. It is immutable, and so safe for concurrent
// use. A nil or zero Set is empty.
type Set struct {
	byName map[string]*Policy
	names  []string // sorted
	sorted []*Policy
	exempt []condition
	match  matcher
	// redisKeys has the patterns of all policies, in the order in which they are tried.
	redisKeys []redisPattern
	replaces  bool              // see Replaces
	queues    bool              // see HasQueues
	inFlight  map[string]bool   // policies that have a concurrency limit or link to one; may be nil
	tiers     map[string]string // see tierNames
	apiKeys   map[KeyHash]*APIKey
	text      string
	words     []Word             // the words in text that language lists
	renamed   map[string]*Policy // by Formerly
	readings  *readings          // nil if all clusters read the text alike
	def       Definition         // the set's definition, without Policies
}

// A Definition is the Go equivalent of a policy file.
type Definition struct {
	// Attributes configures how attributes become parts of keys. Unlisted attributes have the
	// zero Attribute.
	Attributes map[string]Attribute
	// APIKeys identifies users by their API keys. If it is nil, the user, tenant and tier in
	// requests are trusted.
	APIKeys *APIKeys
	// Customers enables customer records, unless it is nil.
	Customers *Customers
	// Units lists the units that requests may report, in addition to those that limits count.
	Units []string
	// Prices defines the unit Price. If it is nil, Price is an ordinary unit.
	Prices *Prices
	// Exempt matches the requests that are never limited.
	Exempt Any
	// Tiers ranks up to MaxTiers tiers, highest first. Queues favor higher tiers: see Standing. By
	// default tiers are not ranked.
	Tiers []string
	// Policies must have unique names.
	Policies []Policy
	// AllowedModels restricts the models at the daemon's LLM proxy. If it is nil, all are allowed.
	AllowedModels *AllowedModels
	// LLMProxy has the other settings of that proxy.
	LLMProxy LLMProxy
	// Discard lists the state that the edit which adds an entry may detach: "POLICY", "POLICY/LIMIT", the
	// name of a tier, "customers" or "api_keys". It has no effect on decisions.
	Discard []string
}

// NewSet is shorthand for Definition{Policies: policies}.Set().
func NewSet(policies ...Policy) (*Set, error) { return Definition{Policies: policies}.Set() }

// Set builds a set from copies of the policies, naming any unnamed limits. The error lists all
// problems at once, including duplicate names, and wraps ErrInvalidPolicy.
func (d Definition) Set() (*Set, error) {
	s := &Set{byName: make(map[string]*Policy, len(d.Policies))}
	var errs []error
	report := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: %s", ErrInvalidPolicy, fmt.Sprintf(format, args...)))
	}
	for _, name := range slices.Sorted(maps.Keys(d.Attributes)) {
		if problem := cmp.Or(nameProblem(name), d.Attributes[name].problem()); problem != "" {
			report("attribute %s: %s", quoted(name), problem)
		}
	}
	d.APIKeys.validate(d.Attributes, func(key int, text string) {
		if key >= 0 {
			text = fmt.Sprintf("key %d: %s", key+1, text)
		}
		report("api_keys: %s", text)
	})
	if problem := d.customersProblem(); problem != "" {
		report("customers: %s", problem)
	}
	for i, c := range d.Exempt {
		for _, problem := range c.problems(d.Attributes) {
			report("exempt %d: %s", i+1, problem)
		}
		if len(c) == 0 {
			report("exempt %d: an empty condition would exempt every request: remove it", i+1)
		}
	}
	d.Prices.validate(func(pattern, unit, text string) {
		report("prices: %s%s", patternText(pattern), text)
	})
	if d.Prices != nil && slices.Contains(d.Units, Price) {
		report("units: %s", unitIsPrice)
	}
	if _, problem := tierOrderProblem(d.Tiers); problem != "" {
		report("tiers: %s", problem)
	}
	for i := range d.Policies {
		p := d.Policies[i].normalized()
		for _, tier := range slices.Sorted(maps.Keys(p.Tiers)) {
			if problem := unorderedTierProblem(tier, p.Tiers[tier], d.Tiers); problem != "" {
				report("policy %s: tier %s: %s", quoted(p.Name), quoted(tier), problem)
			}
		}
		p.priced = d.Prices != nil
		errs = append(errs, p.validate(d.Attributes))
		if s.byName[p.Name] != nil {
			report("policy %s is defined twice: rename one", quoted(p.Name))
		}
		s.byName[p.Name] = p.named()
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	s.compile(d)
	if text := cmp.Or(s.invalidKeysProblem(), s.exceptProblem()); text != "" {
		report("api_keys: %s", text)
	}
	for _, name := range s.names {
		if _, text := s.referenceProblem(s.byName[name]); text != "" {
			report("policy %s: %s", quoted(name), text)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return s, nil
}

// Definition returns the set's definition, with the policies sorted by name, so that a modified set
// can be built from it. The maps, slices and pointers in it are shared with the set and must not be
// modified.
func (s *Set) Definition() Definition {
	if s == nil {
		return Definition{}
	}
	d := s.def
	for _, p := range s.sorted {
		c := *p
		c.Limits = withoutLearned(p.Limits)
		d.Policies = append(d.Policies, c)
	}
	return d
}

// referenceProblem checks p's references to other policies and units. It returns the field and a
// message for the first problem, or "".
func (s *Set) referenceProblem(p *Policy) (at fieldRef, text string) {
	if problem := s.renameProblem(p); problem != "" {
		return fieldRef{"name", -1}, problem
	}
	for _, refs := range p.policyLists() {
		for i, name := range refs.names {
			if s.byName[name] == nil {
				return fieldRef{refs.field, i}, refs.field + ": " + s.unknown(name).Error()
			}
		}
	}
	if n := len(p.with); n > MaxWith {
		return fieldRef{"with", 0}, fmt.Sprintf("with: %d policies in all (%s), want at most %d",
			n, listed(p.with), MaxWith)
	}
	if which, problem := s.redisKeysProblem(p); problem != "" {
		return fieldRef{"redis_keys", which}, problem
	}
	return fieldRef{"usage", -1}, s.usageProblem(p)
}

// Together returns the names of all policies that p links by With, directly or indirectly. p must
// belong to a Set. The slice is shared.
func (p *Policy) Together() []string { return p.with }

// compile computes all derived state. s.byName must already hold all policies.
func (s *Set) compile(d Definition) {
	d.Tiers = slices.Clone(d.Tiers)
	d.APIKeys = d.APIKeys.withDefaults()
	d.Attributes = d.APIKeys.markSecret(d.Attributes)
	s.apiKeys = d.APIKeys.byHash()
	s.names = slices.Sorted(maps.Keys(s.byName))
	prices := newPricer(d.Prices, d.Attributes)
	models := newModelSpellings(&d)
	counted := map[string][]string{"": prices.countedAs(unitsOf(slices.Collect(maps.Values(s.byName))...))}
	known := slices.Concat(d.Units, counted[""])
	if prices != nil {
		known = append(known, prices.units...)
	}
	slices.Sort(known)
	known = slices.DeleteFunc(slices.Compact(known), func(unit string) bool { return unit == Requests })
	s.tiers = tierNames(s.byName, slices.Concat(d.Tiers, d.AllowedModels.tiers()), d.Attributes)
	for i, name := range s.names {
		p := s.byName[name]
		p.tierNames = s.tiers
		if p.Formerly != "" {
			if s.renamed == nil {
				s.renamed = map[string]*Policy{}
			}
			s.renamed[p.Formerly] = p
		}
		p.index, p.with, p.countedUnits = i, s.transitiveWith(p), counted
		all := []*Policy{p}
		for _, with := range p.with {
			if other := s.byName[with]; other != nil {
				all = append(all, other)
			}
		}
		counted[name] = prices.countedAs(unitsOf(all...))
		p.pricer, p.priced = prices, prices != nil
		p.models = models
		p.countsInvalidKeys = d.APIKeys.limitsInvalidKeys(p)
		p.prepare(d.APIKeys.attributesFor(p, d.Attributes), known, d.Tiers)
		p.markAPIKey(d.APIKeys)
		s.queues = s.queues || slices.ContainsFunc(p.allVariants, (*Policy).HasQueue)
		s.replaces = s.replaces || len(p.Replaces) > 0
		s.sorted = append(s.sorted, p)
	}
	s.exempt = d.Exempt.compile(d.Attributes)
	s.def = Definition{
		Attributes: d.Attributes, APIKeys: d.APIKeys, Units: d.Units, Prices: d.Prices, Exempt: d.Exempt, Tiers: d.Tiers,
		AllowedModels: d.AllowedModels,
		LLMProxy:      d.LLMProxy,
		Customers:     d.Customers,
		Discard:       slices.Clone(d.Discard),
	}
	s.match, s.redisKeys = newMatcher(s.sorted), redisPatternsOf(s.sorted)
	s.findInFlight()
	s.findShadowPolicies()
}

// unitsOf returns the sorted units that the policies count, including their tiers and overrides. It
// ignores concurrency limits, for which requests supply no cost.
func unitsOf(policies ...*Policy) []string {
	units := map[string]bool{}
	count := func(limits []Limit) {
		for _, l := range limits {
			if !l.InFlight {
				units[unitOf(l.Unit)] = true
			}
		}
	}
	for _, p := range policies {
		count(p.Limits)
		for _, group := range p.plans() {
			for _, plan := range group.plans {
				count(plan.Limits)
			}
		}
	}
	return slices.Sorted(maps.Keys(units))
}

// transitiveWith returns the transitive closure of p.With. It stops at MaxWith+1 names, which is
// enough to detect that there are too many.
func (s *Set) transitiveWith(p *Policy) (with []string) {
	for next := p.With; len(next) > 0 && len(with) <= MaxWith; next = next[1:] {
		if name := next[0]; name != p.Name && !slices.Contains(with, name) {
			with = append(with, name)
			if other := s.byName[name]; other != nil {
				next = append(slices.Clone(next), other.With...)
			}
		}
	}
	return with
}

// Policy returns the named policy, which is shared and must not be modified. The error wraps
// ErrUnknownPolicy and suggests similar names. If the set is empty, it also wraps ErrNoPolicies.
func (s *Set) Policy(name string) (*Policy, error) {
	if s != nil {
		if p := s.byName[name]; p != nil {
			return p, nil
		}
		if p := s.renamed[name]; p != nil {
			return p, nil
		}
	}
	return nil, s.unknown(name)
}

func (s *Set) unknown(name string) error {
	switch near := nearest(name, s.sortedNames()); {
	case s.Len() == 0:
		return fmt.Errorf("%w %s: %w", ErrUnknownPolicy, quoted(name), ErrNoPolicies)
	case len(near) > 0:
		return fmt.Errorf("%w %s: did you mean %s?", ErrUnknownPolicy, quoted(name), strings.Join(near, " or "))
	default:
		return fmt.Errorf("%w %s: known policies are %s", ErrUnknownPolicy, quoted(name), listed(s.names))
	}
}

// Text returns the text that the set was parsed from, or "" if it was built in Go.
func (s *Set) Text() string {
	if s == nil {
		return ""
	}
	return s.text
}

// Names returns the sorted names of all policies. The caller owns the slice.
func (s *Set) Names() []string { return slices.Clone(s.sortedNames()) }

// Len returns the number of policies.
func (s *Set) Len() int { return len(s.sortedNames()) }

func (s *Set) sortedNames() []string {
	if s == nil {
		return nil
	}
	return s.names
}

// Replaced returns the names of the policies that p replaces for a request that it matches. It
// returns nil if the request's route matches only after normalization, in which case all policies
// apply. Limits in shadow mode replace only policies in shadow mode. p must belong to a Set. The
// slice is shared.
func (p *Policy) Replaced(req *Request) []string {
	if len(p.Replaces) == 0 || !p.whenReplaces.holds(nil, req) {
		return nil
	}
	if p.shadowOnly || p.For(req).onlyObserves(req) {
		return p.replacedShadows
	}
	return p.Replaces
}

// Replaces reports whether any policy replaces another.
func (s *Set) Replaces() bool { return s != nil && s.replaces }

// IsShadowOnly reports whether the policy is in shadow mode, and enforces no limit for any request. p
// must belong to a Set, and not be a variant.
func (p *Policy) IsShadowOnly() bool { return p.shadowOnly }

// onlyObserves reports whether limits of a variant apply to req, and all of them are in shadow mode.
func (p *Policy) onlyObserves(req *Request) bool {
	applies := func(part *Policy) bool { return part != nil && part.Applies(req) }
	if !applies(p.shadowRates) && !applies(p.shadowSlots) {
		return false
	}
	return !applies(p.enforcedRates) && !applies(p.enforcedSlots)
}

// findShadowPolicies computes shadowOnly and replacedShadows, once all policies are prepared.
func (s *Set) findShadowPolicies() {
	enforces := func(v *Policy) bool { return v.enforcedRates != nil || v.enforcedSlots != nil }
	observes := func(v *Policy) bool { return v.writtenAsShadow || v.shadowRates != nil || v.shadowSlots != nil }
	for _, p := range s.sorted {
		p.shadowOnly = slices.ContainsFunc(p.allVariants, observes) && !slices.ContainsFunc(p.allVariants, enforces)
	}
	for _, p := range s.sorted {
		p.replacedShadows = slices.DeleteFunc(slices.Clone(p.Replaces), func(name string) bool {
			return s.byName[name] == nil || !s.byName[name].shadowOnly
		})
	}
}

// Discards reports whether Definition.Discard lists name.
func (s *Set) Discards(name string) bool { return s != nil && slices.Contains(s.def.Discard, name) }

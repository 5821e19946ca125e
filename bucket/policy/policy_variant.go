package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// This file builds the variants of a policy from its plans, and their parts. Policy explains both.

// TierAttribute is the attribute that selects one of a policy's Tiers.
const TierAttribute = "tier"

// A Plan holds the limits of a tier or an override, which apply instead of the policy's own.
type Plan struct {
	// Limits has 1 to MaxLimits entries.
	Limits []Limit
	// Unlimited admits every request. Limits must then be empty.
	Unlimited bool
	// KeepOthers makes Limits replace only the limits with the same names. A tier keeps the
	// policy's other limits, and an override keeps the other limits that the request would get
	// without it.
	KeepOthers bool
	// Share is a tier's weight in the queue. KeepBack is the fraction of each limit, in [0, 1),
	// that the tier leaves to higher tiers. Both require the tier to be in Definition.Tiers, and
	// default to values derived from its rank: see Standing. A tier that sets either and has no
	// Limits keeps the policy's limits.
	Share    float64
	KeepBack *float64
	// byTier replaces Limits, for requests of the given tiers, in an override with KeepOthers.
	// Parse fills it in if a map sets some fields of a limit and the tier changes others.
	byTier map[string][]Limit
}

// applyTo returns the limits of a request that would get others without the plan. All limits must
// be named.
func (plan *Plan) applyTo(others []Limit) []Limit {
	if !plan.KeepOthers || plan.Unlimited {
		return plan.Limits
	}
	all := slices.Clone(others)
	for _, l := range plan.Limits {
		if i := slices.IndexFunc(all, func(o Limit) bool { return o.Name == l.Name }); i >= 0 {
			all[i] = l
		} else {
			all = append(all, l)
		}
	}
	return all
}

// keepsAll reports whether the plan sets only its tier's standing, and changes no limit.
func (plan *Plan) keepsAll() bool {
	return plan.hasStanding() && len(plan.Limits) == 0 && !plan.Unlimited
}

// isLayer reports whether the plan keeps the limits that it does not name.
func (plan Plan) isLayer() bool { return plan.KeepOthers || plan.keepsAll() }

// planGroup holds a policy's tiers or its overrides.
type planGroup struct {
	kind  string
	plans map[string]Plan
}

func (p *Policy) plans() [2]planGroup {
	return [2]planGroup{{"tier", p.Tiers}, {"override", p.Overrides}}
}

// withPlan returns a copy of p with the plan's limits, and without tiers and overrides.
func (p *Policy) withPlan(plan Plan) *Policy {
	v := *p
	if plan.keepsAll() {
		plan.Limits, plan.Unlimited = p.Limits, p.Unlimited
	} else if plan.KeepOthers {
		plan.Limits = namedLimits(p.Name, plan.Limits)
		plan.Limits = plan.applyTo(namedLimits(p.Name, p.Limits))
	}
	v.Limits, v.Unlimited = plan.Limits, plan.Unlimited
	v.Tiers = nil
	v.Overrides = nil
	v.tiers = nil
	v.overrides = nil
	return &v
}

// limitsOf returns the limits of all plans, named, keeping the first limit of each name.
func limitsOf(policy string, plans map[string]Plan) (all []Limit) {
	for _, value := range slices.Sorted(maps.Keys(plans)) {
		for _, l := range namedLimits(policy, plans[value].Limits) {
			if !slices.ContainsFunc(all, func(o Limit) bool { return o.Name == l.Name }) {
				all = append(all, l)
			}
		}
	}
	return all
}

// prepare compiles the policy and builds its variants. known lists the set's units, and order its
// ranked tiers.
func (p *Policy) prepare(attrs map[string]Attribute, known, order []string) {
	p.attrs, p.knownUnits = attrs, known
	p.when, p.not = p.When.compile(attrs, false), p.Not.compile(attrs)
	if len(p.Replaces) > 0 {
		p.whenReplaces = p.When.compile(attrs, true)
	}
	p.parts = parseKeyParts(p.Key, attrs, true)
	p.weigher = newWeigher(&p.Weights, attrs) // the variants share it
	p.prepareUsage()
	p.prepareQueue(order)
	p.label, p.allVariants = "its own limits", []*Policy{p}
	p.tiers = p.buildVariants("tier", p.Tiers)
	p.overrides = p.buildVariants("override", p.Overrides)
	for _, v := range p.allVariants {
		v.addLearned()
	}
	// The unions are complete only now that every variant has its learned limit.
	rates, shadowRates := p.union(enforcedPart), p.union(shadowPart)
	slots, shadowSlots := p.union(inFlightPart), p.union(shadowInFlightPart)
	for _, v := range p.allVariants {
		v.compileLimits()
		v.enforcedRates, v.shadowRates = v.part(enforcedPart, rates), v.part(shadowPart, shadowRates)
		v.enforcedSlots, v.shadowSlots = v.part(inFlightPart, slots), v.part(shadowInFlightPart, shadowSlots)
		v.noSlots = nil
		if v.enforcedSlots == nil && v.enforcedRates != nil && len(slots) > 0 {
			v.noSlots = v.lackingAll(slots)
		}
		v.hasQueue = v.enforcedRates.HasQueue() || v.enforcedSlots.HasQueue() || v.shadowSlots.HasQueue()
	}
}

// buildVariants builds the variants of a planGroup, and appends them to p.allVariants. Tiers must be
// built before overrides, which may apply on top of them.
func (p *Policy) buildVariants(kind string, plans map[string]Plan) map[string]*Policy {
	if len(plans) == 0 {
		return nil
	}
	all := make(map[string]*Policy, len(plans))
	for _, value := range slices.Sorted(maps.Keys(plans)) {
		plan := plans[value]
		v := p.withPlan(plan)
		v.variant, v.label = len(p.allVariants), kind+" "+value
		if kind == "tier" && p.attrs[TierAttribute].Hash {
			v.label = "a secret tier" // labels are displayed
		}
		p.allVariants = append(p.allVariants, v)
		if kind == "override" {
			v.fileOverride = v
			if plan.KeepOthers { // the limits that it keeps depend on the request's tier
				v.tiers = p.buildTierVariants(plan, v)
			}
			value, _ = canonicalOverrideKey(p.parts, value)
		}
		all[value] = v
	}
	return all
}

// buildTierVariants builds one variant per tier for an override with KeepOthers, by applying the
// override on top of the tier.
func (p *Policy) buildTierVariants(overridePlan Plan, override *Policy) map[string]*Policy {
	if len(p.tiers) == 0 {
		return nil
	}
	all := make(map[string]*Policy, len(p.tiers))
	for _, value := range slices.Sorted(maps.Keys(p.tiers)) {
		tier := p.tiers[value]
		plan := overridePlan
		if limits, ok := overridePlan.byTier[value]; ok {
			plan.Limits, plan.Unlimited = limits, tier.Unlimited && len(limits) == 0
		}
		v := tier.withPlan(plan)
		v.variant = len(p.allVariants)
		v.label = override.label + ", over " + tier.label
		v.fileOverride = override
		p.allVariants = append(p.allVariants, v)
		all[value] = v
	}
	return all
}

// Variants returns the policy itself, followed by the variants for its tiers and overrides. p must
// belong to a Set. The slice is shared.
func (p *Policy) Variants() []*Policy { return p.allVariants }

// Variant returns the variant's index in Variants, and a label such as "its own limits" or "tier
// free".
func (p *Policy) Variant() (number int, label string) { return p.variant, p.label }

// compileLimits computes the fields that are derived from p.Limits.
func (p *Policy) compileLimits() {
	p.units = nil
	p.limitConditions = nil
	p.startsBy = ""
	conditional := false
	for i, l := range p.Limits {
		p.startsBy = cmp.Or(p.startsBy, l.StartsBy)
		if p.Lacks(i) {
			continue
		}
		if unit := l.countedUnit(); !slices.Contains(p.units, unit) {
			p.units = append(p.units, unit)
		}
		conditional = conditional || len(l.When) > 0
	}
	if conditional {
		for _, l := range p.Limits {
			p.limitConditions = append(p.limitConditions, l.When.compile(p.attrs, false))
		}
	}
	p.plain = p.weigher == nil && p.startsBy == "" && !conditional && p.lacks == nil &&
		len(p.units) == 1 && p.units[0] == Requests
}

// A partKind identifies one of the four parts of a variant.
type partKind uint8

const (
	enforcedPart       partKind = iota // see Policy.Enforced
	shadowPart                         // see Policy.Shadowed
	inFlightPart                       // see Policy.InFlight
	shadowInFlightPart                 // see Policy.ShadowedInFlight
)

func (k partKind) isShadow() bool   { return k == shadowPart || k == shadowInFlightPart }
func (k partKind) isInFlight() bool { return k == inFlightPart || k == shadowInFlightPart }

func (l *Limit) isIn(k partKind) bool {
	return l.Shadow == k.isShadow() && l.InFlight == k.isInFlight()
}

// union returns the limits that any variant has in a part, keeping the first limit of each name.
func (p *Policy) union(kind partKind) (all []Limit) {
	for _, v := range p.allVariants {
		for _, l := range v.Limits {
			if l.isIn(kind) && !slices.ContainsFunc(all, func(m Limit) bool { return m.Name == l.Name }) {
				all = append(all, l)
			}
		}
	}
	return all
}

// part returns a part of the variant, or nil if the variant has no limits of that kind. union is the
// result of Policy.union for that kind. The part has all of its limits in that order, with placeholders
// for those of other variants.
func (p *Policy) part(kind partKind, union []Limit) *Policy {
	if len(union) == 0 {
		return nil
	}
	v := *p
	v.Limits = slices.Clone(union)
	v.kind = kind
	v.hasQueue = kind.isInFlight() && p.Protect != nil || !kind.isShadow() && p.queue.enforced
	v.lacks = make([]bool, len(union))
	own := 0
	for i := range v.Limits {
		at := slices.IndexFunc(p.Limits, func(l Limit) bool { return l.Name == union[i].Name && l.isIn(kind) })
		v.lacks[i] = at < 0
		if at >= 0 {
			v.Limits[i] = p.Limits[at]
			own++
		}
	}
	switch {
	case own == 0:
		return nil
	case own == len(union):
		v.lacks = nil
	}
	v.compileLimits()
	return &v
}

// Lacks reports whether limit i of a variant's part is only a placeholder for a limit of other
// variants. Requests consume nothing from it.
func (p *Policy) Lacks(i int) bool { return p.lacks != nil && p.lacks[i] }

// ownLimits returns the limits of a variant's part, without those that it Lacks. p may be nil.
func (p *Policy) ownLimits() (all []Limit) {
	if p == nil {
		return nil
	}
	for i, l := range p.Limits {
		if !p.Lacks(i) {
			all = append(all, l)
		}
	}
	return all
}

// Enforced returns the part of the variant with its enforced rate limits and quotas, or nil if it
// has none. The part also contains the limits of other variants: see Lacks.
func (p *Policy) Enforced() *Policy { return p.enforcedRates }

// Shadowed is like Enforced for rate limits and quotas in shadow mode. The part has its own key
// space.
func (p *Policy) Shadowed() *Policy { return p.shadowRates }

// allEnforced returns the limits of all variants, except shadow limits and the learned limit.
func (p *Policy) allEnforced() []Limit {
	return slices.Concat(p.union(enforcedPart), withoutLearned(p.union(inFlightPart)))
}

// unionProblem describes what is wrong with the limits of all variants taken together, or returns
// "". They share a group of buckets, so MaxLimits bounds their union. All limits must be named.
func (p *Policy) unionProblem() string {
	names, differ := map[string]bool{}, false
	for _, l := range p.Limits {
		names[l.Name] = true
	}
	own := len(names)
	for _, group := range p.plans() {
		for _, plan := range group.plans {
			for _, l := range plan.Limits {
				names[l.Name] = true
			}
			differ = differ || !plan.Unlimited && !plan.KeepOthers && !plan.keepsAll() && len(plan.Limits) != own
		}
	}
	switch {
	case len(names) > MaxLimits && len(p.Limits) <= MaxLimits:
		return fmt.Sprintf("the policy, its tiers and its overrides use %d different limit names, want at most %d: "+
			"give limits that replace each other the same name", len(names), MaxLimits)
	case p.Sample > 1 && (differ || len(names) > own):
		return fmt.Sprintf("sample: one check in %d, but tiers or overrides do not have the same limit names "+
			"as the policy: remove sample", p.Sample)
	}
	return ""
}

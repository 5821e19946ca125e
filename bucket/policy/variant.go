package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The variants of a policy are what requests get of it: its own limits, those of a tier, those of an override. They have the same name
// and key, so a request draws on the same buckets whichever variant it gets, as far as limits have the same names.

// plansOf are the tiers of a policy, or its overrides.
type plansOf struct {
	name  string
	plans map[string]Plan
}

func (p *Policy) plans() [2]plansOf { return [2]plansOf{{"tier", p.Tiers}, {"override", p.Overrides}} }

// replaced returns the policy with other limits, as a variant.
func (p *Policy) replaced(by Plan) *Policy {
	v := *p
	if by.keepsAll() {
		by.Limits, by.Unlimited = p.Limits, p.Unlimited
	} else if by.KeepOthers {
		by.Limits = namedLimits(p.Name, by.Limits)
		by.Limits = by.over(namedLimits(p.Name, p.Limits))
	}
	v.Limits, v.Unlimited = by.Limits, by.Unlimited
	v.Tiers, v.Overrides, v.tiers, v.keyed = nil, nil, nil, nil
	return &v
}

// limitsOf returns the limits of all these plans of a policy, with names.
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

// planDefects returns all that is wrong with the limits of a variant.
func (p *Policy) planDefects() []defect {
	ds := p.limitDefects()
	if p.Unlimited {
		return ds
	}
	for _, text := range p.wrongSample() {
		ds = append(ds, defect{"limits", -1, text})
	}
	for _, text := range p.wrongWeights() {
		if !strings.Contains(text, noSuchUnit) { // a tier need not count all that others do
			ds = append(ds, defect{"limits", -1, text})
		}
	}
	return ds
}

// wrongOverrides says what is wrong with the keys of overrides, if attributes are of these kinds, or "".
func (p *Policy) wrongOverrides(kinds map[string]Attribute) string {
	if len(p.Overrides) == 0 {
		return ""
	}
	if len(p.Key) == 0 {
		return "overrides: the policy has no key: leave them out"
	}
	parts := partsOf(p.Key, kinds)
	for _, part := range parts {
		for i, name := range part.names {
			if part.kinds[i].Hash {
				return fmt.Sprintf("overrides: values of %s are secrets, and must not be written here: use tiers", quoted(name))
			}
		}
	}
	seen := map[string]string{}
	for _, text := range slices.Sorted(maps.Keys(p.Overrides)) {
		key, wrong := overrideOf(parts, text)
		if wrong != "" {
			return "overrides: " + wrong
		}
		if other, twice := seen[key]; twice {
			return fmt.Sprintf("overrides: %s and %s are the same key: leave one out", quoted(other), quoted(text))
		}
		seen[key] = text
	}
	return ""
}

// overrideOf returns the key of an override as KeyText has it: of an address what counts of it. If that can be no key, wrong says why.
func overrideOf(parts []part, text string) (key, wrong string) {
	if strings.Contains(text, `"`) { // written as KeyText quotes it
		return text, ""
	}
	values := strings.Split(text, "|")
	if len(values) != len(parts) {
		return "", fmt.Sprintf("%s has %d parts, and the key has %d: write them with | between them, and a part "+
			"that has one itself in quotes: '\"a|b\"'", quoted(text), len(values), len(parts))
	}
	for i, value := range values {
		if kind := parts[i].kinds[0]; kind.isAddress() {
			b, err := kind.appendAddress(nil, value)
			if err != nil {
				return "", fmt.Sprintf("%s: %v", quoted(text), err)
			}
			values[i] = string(b)
		}
	}
	return strings.Join(values, "|"), ""
}

// prepare makes a policy of a set ready, and all its variants. known are the units that may be counted, and order is that of tiers.
func (p *Policy) prepare(kinds map[string]Attribute, known, order []string) {
	p.kinds, p.known = kinds, known
	p.when, p.not = p.When.ready(kinds, false), p.Not.ready(kinds)
	if len(p.Replaces) > 0 {
		p.whenReplaces = p.When.ready(kinds, true)
	}
	p.parts = partsOf(p.Key, kinds)
	p.prepareUsage()
	p.prepareQueue(order)
	p.label, p.all = "its own limits", []*Policy{p}
	p.tiers = p.variants("tier", p.Tiers)
	p.keyed = p.variants("override", p.Overrides)
	for _, v := range p.all {
		v.addLearned()
	}
	rates, shadowed := p.union(false, false), p.union(true, false)
	slots, shadowSlots := p.union(false, true), p.union(true, true)
	for _, v := range p.all {
		v.readyLimits()
		v.reals, v.shadows = v.only(rates, false, false), v.only(shadowed, true, false)
		v.slots, v.shadowSlots = v.only(slots, false, true), v.only(shadowSlots, true, true)
		if v.noSlots = nil; v.slots == nil && v.reals != nil && len(slots) > 0 {
			v.noSlots = v.lackingAll(slots)
		}
		v.hasQueue = v.reals.HasQueue() || v.slots.HasQueue() || v.shadowSlots.HasQueue()
	}
}

// variants makes those of tiers, or of overrides.
func (p *Policy) variants(of string, plans map[string]Plan) map[string]*Policy {
	if len(plans) == 0 {
		return nil
	}
	all := make(map[string]*Policy, len(plans))
	for _, value := range slices.Sorted(maps.Keys(plans)) {
		plan := plans[value]
		v := p.replaced(plan)
		v.variant, v.label = len(p.all), of+" "+value
		if of == "tier" && p.kinds[TierAttribute].Hash {
			v.label = "a tier that is a secret"
		}
		p.all = append(p.all, v)
		if of == "override" {
			if v.fileOverride = v; plan.KeepOthers {
				v.tiers = p.overTiers(plan, v)
			}
			value, _ = overrideOf(p.parts, value)
		}
		all[value] = v
	}
	return all
}

// overTiers makes the variants of an override that keeps other limits, by the tier whose limits these are.
func (p *Policy) overTiers(by Plan, override *Policy) map[string]*Policy {
	if len(p.tiers) == 0 {
		return nil
	}
	all := make(map[string]*Policy, len(p.tiers))
	for _, value := range slices.Sorted(maps.Keys(p.tiers)) {
		tier := p.tiers[value]
		plan := by
		if limits, ok := by.overTier[value]; ok {
			plan.Limits, plan.Unlimited = limits, tier.Unlimited && len(limits) == 0
		}
		v := tier.replaced(plan)
		v.variant, v.label, v.fileOverride = len(p.all), override.label+", over "+tier.label, override
		p.all, all[value] = append(p.all, v), v
	}
	return all
}

// readyLimits makes ready what follows from the limits.
func (p *Policy) readyLimits() {
	p.units, p.applies, p.startsBy = nil, nil, ""
	conditional := false
	for i, l := range p.Limits {
		p.startsBy = cmp.Or(p.startsBy, l.StartsBy)
		if p.Lacks(i) {
			continue
		}
		if unit := l.counts(); !slices.Contains(p.units, unit) {
			p.units = append(p.units, unit)
		}
		conditional = conditional || len(l.When) > 0
	}
	if conditional {
		for _, l := range p.Limits {
			p.applies = append(p.applies, l.When.ready(p.kinds, false))
		}
	}
	p.weigher = newWeigher(&p.Weights, p.kinds)
	p.plain = p.weigher == nil && p.startsBy == "" && !conditional && p.lacks == nil && len(p.units) == 1 && p.units[0] == Requests
}

// only returns the part of a variant that is or is not in shadow mode, and in flight; nil if it has no such limits. union are all limits that this part
// of any variant has, and the part has them all in the same order: a key of which requests come in two tiers, or whose tier changes, has one group of
// buckets, and keeps what was taken of a limit that a tier lacks. Of such a limit a request takes nothing.
func (p *Policy) only(union []Limit, shadow, inFlight bool) *Policy {
	if len(union) == 0 {
		return nil
	}
	v := *p
	v.Limits, v.shadow, v.inFlight = slices.Clone(union), shadow, inFlight
	v.hasQueue = inFlight && p.Protect != nil || !shadow && p.queue.enforced
	v.lacks = make([]bool, len(union))
	own := 0
	for i := range v.Limits {
		at := slices.IndexFunc(p.Limits, func(l Limit) bool { return l.Name == union[i].Name && l.isIn(shadow, inFlight) })
		if v.lacks[i] = at < 0; at >= 0 {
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
	v.readyLimits()
	return &v
}

// lackingAll returns the part in flight of a variant that has none of these limits in flight.
func (p *Policy) lackingAll(union []Limit) *Policy {
	v := *p
	v.Limits, v.inFlight, v.hasQueue, v.lacks = union, true, false, slices.Repeat([]bool{true}, len(union))
	v.readyLimits()
	return &v
}

// LackedInFlight returns the limits in flight of the other variants, if this one has enforced limits but none in
// flight, and nil otherwise. The result Lacks them all. Pass it to StoredInFlight: a single key may still have them.
func (p *Policy) LackedInFlight() *Policy { return p.noSlots }

// union returns the limits that this part of any variant has, each name once.
func (p *Policy) union(shadow, inFlight bool) (all []Limit) {
	for _, v := range p.all {
		for _, l := range v.Limits {
			if l.isIn(shadow, inFlight) && !slices.ContainsFunc(all, func(m Limit) bool { return m.Name == l.Name }) {
				all = append(all, l)
			}
		}
	}
	return all
}

// wrongUnion says what is wrong with the limits of all variants together, or "". The limits have names.
func (p *Policy) wrongUnion() string {
	names, differ := map[string]bool{}, false
	for _, l := range p.Limits {
		names[l.Name] = true
	}
	own := len(names)
	for _, of := range p.plans() {
		for _, plan := range of.plans {
			for _, l := range plan.Limits {
				names[l.Name] = true
			}
			differ = differ || !plan.Unlimited && !plan.KeepOthers && !plan.keepsAll() && len(plan.Limits) != own
		}
	}
	switch {
	case len(names) > MaxLimits && len(p.Limits) <= MaxLimits:
		return fmt.Sprintf("the policy, its tiers and its overrides have limits of %d names, want at most %d: give those that take each "+
			"other's place the same name", len(names), MaxLimits)
	case p.Sample > 1 && (differ || len(names) > own):
		return fmt.Sprintf("sample: one check in %d, but tiers or overrides have other limits than the policy, by name: leave the sample out", p.Sample)
	}
	return ""
}

// Lacks says whether limit i of an enforced or shadowed variant is there for other variants only. A request takes nothing of it.
func (p *Policy) Lacks(i int) bool { return p.lacks != nil && p.lacks[i] }

// ownLimits returns the limits of a part of a variant without those that it lacks. The part may be nil.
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

// Variants returns all that requests may get of a policy of a Set: first the policy itself, then one for each tier and each override,
// with their limits. The slice is shared.
func (p *Policy) Variants() []*Policy { return p.all }

// Variant returns the number of a variant among the Variants of its policy, and says in words which it is: "its own limits", "tier free".
func (p *Policy) Variant() (number int, label string) { return p.variant, p.label }

// Enforced returns the variant without the limits that are in shadow mode or InFlight, nil if all are. It has the limits of the other variants as
// well, which it Lacks.
func (p *Policy) Enforced() *Policy { return p.reals }

// Shadowed returns the variant with only the limits that are in shadow mode and not in flight, nil if none is, and those of others that it Lacks. Its keys are apart from those of the
// enforced ones.
func (p *Policy) Shadowed() *Policy { return p.shadows }

// For returns the variant that a request gets of a policy of a Set. It does not allocate but for an override of a key of several parts.
func (p *Policy) For(req *Request) *Policy {
	v := p
	if p.keyed != nil && p.isFirst(req) {
		if by := p.keyed[p.overrideKey(req)]; by != nil {
			v = by
		}
	}
	if v.tiers != nil {
		if of := v.tiers[p.value(req, TierAttribute)]; of != nil {
			return of
		}
	}
	return v
}

// isFirst says whether each part of the key is the first of its alternatives: of user|device a device must not pass for a user.
func (p *Policy) isFirst(req *Request) bool {
	for i := range p.parts {
		if _, of := p.part(req, i); of > 0 {
			return false
		}
	}
	return true
}

// overrideKey is KeyText, and what the request says if that is the same.
func (p *Policy) overrideKey(req *Request) string {
	if len(p.parts) == 1 && !p.parts[0].address {
		if v, _ := p.part(req, 0); plain(v) {
			return v
		}
	}
	return p.KeyText(req)
}

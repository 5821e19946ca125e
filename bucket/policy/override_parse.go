package policy

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// stored reads an override into the empty variant v, and returns the part of it that v.kind selects.
func (r *reader) stored(n *yaml.Node, p, v, base *Policy) *Policy {
	m := r.mapping(n, "", storedGrammar)
	if m == nil {
		return nil
	}
	tier := m.values["tier"]
	limits := m.values["limits"]
	unlimited := m.values["unlimited"]
	keep := m.values[keepOthers]
	switch {
	case keep != nil && limits == nil && tier == nil:
		r.errorf(keep, "%s requires limits or a tier: remove it", keepOthers)
		return nil
	case len(m.values) == 0 || len(m.values) > 1 && unlimited != nil:
		if len(m.suggested) == 0 {
			r.errorf(n, "want %s", wantStored)
		}
		return nil
	case unlimited != nil:
		if !r.boolean(unlimited, "unlimited: ") {
			r.errorf(unlimited, "unlimited: want true, or remove the field")
		}
		return nil
	}
	keeps := tier == nil && limits.Kind == yaml.MappingNode
	if keep != nil {
		keeps = r.boolean(keep, keepOthers+": ")
	}
	var others *Policy // supplies the limits that the list omits
	if keeps {
		others = base
	}
	if tier != nil {
		others = r.storedTier(tier, p, others, v.kind)
	}
	if limits == nil {
		return others
	}
	return r.storedLimits(limits, p, v, others, keeps || tier != nil)
}

// storedTier returns the Enforced or InFlight part of the tier that n names. If kept includes an
// override from the policy file, that override still applies to the limits that the tier does not
// name.
func (r *reader) storedTier(n *yaml.Node, p, kept *Policy, kind partKind) *Policy {
	if !r.expect(n, yaml.ScalarNode, "tier: ", "the name of a tier") {
		return nil
	}
	tier := spelledTier(p.tierNames, n.Value)
	switch v, plan := p.tiers[tier], p.Tiers[tier]; {
	case v == nil:
	case kept != nil && kept.fileOverride != nil && plan.isLayer():
		both := kept.fileOverride.withPlan(plan)
		both.variant, both.label = v.variant, v.label
		return both.part(kind, p.union(kind))
	case kind == inFlightPart:
		return v.InFlight()
	default:
		return v.Enforced()
	}
	names := make([]string, 0, len(p.tiers))
	for name := range p.tiers {
		names = append(names, name)
	}
	slices.Sort(names)
	switch near := nearest(n.Value, names); {
	case len(names) == 0:
		r.errorf(n, "tier %s: policy %s has no tiers", quoted(n.Value), quoted(p.Name))
	case len(near) > 0:
		r.errorf(n, "unknown tier %s: did you mean %s?", quoted(n.Value), strings.Join(near, " or "))
	default:
		r.errorf(n, "unknown tier %s: policy %s has %s", quoted(n.Value), quoted(p.Name), listed(names))
	}
	return nil
}

// storedLimits reads the limits of an override into v. If layered is set, they are applied on top
// of others, which is nil if nothing else limits the key.
func (r *reader) storedLimits(n *yaml.Node, p, v, others *Policy, layered bool) *Policy {
	if p.namesLearned(n) {
		r.errorf(n, "limits: policy %s learns its concurrency limit, which can't be overridden per key: "+
			"change protect in the policy", quoted(p.Name))
		return nil
	}
	mustFit := r.purpose != toApply || n.Kind == yaml.MappingNode
	n = r.storedList(n, p)
	if n == nil || !r.expect(n, yaml.SequenceNode, "limits: ", "a list of limits, such as [{rate: 10/min}]") {
		return nil
	}
	union := p.allEnforced()
	nodes := map[fieldRef]*yaml.Node{{"limits", -1}: n}
	for i, name := range p.storedNames(n) {
		where := fmt.Sprintf("limit %d: ", i+1)
		node, partial := r.cutPartial(n.Content[i], where)
		at := slices.IndexFunc(union, func(l Limit) bool { return l.Name == name })
		if at < 0 && partial && layered && !mustFit {
			continue // the policy no longer has this limit
		}
		if at < 0 && name == p.Name && field(node, "name") == nil && len(union) > 1 {
			r.errorf(node, "%spolicy %s has several limits: name one of them: %s",
				where, quoted(p.Name), listed(namesOf(union)))
			continue
		}
		if at < 0 {
			r.errorf(node, "%s%s: policy %s has no limit of that name: want %s, or add it to the policy first",
				where, quoted(name), quoted(p.Name), listed(namesOf(union)))
			continue
		}
		if union[at].Credits || field(node, creditsField) != nil {
			if r.purpose != toApply { // else it was stored for a former rate or quota of that name
				r.errorf(node, "%s%s", where, creditsAreFixed)
			}
			continue
		}
		// Complete a partial limit from the layer below it, or else from the policy's limit.
		base := &union[at]
		switch below := others.enforcedLimit(name); {
		case !partial:
		case !layered, mustFit && !r.fitsAnyVariant(node, p, name): // it has to fit the policy's own limit
			node = r.completed(node, base)
		case below == nil && !hasAmount(node):
			continue // there is no limit to change, and not enough fields to add one
		default:
			base = cmp.Or(below, base)
			if node = r.layer(node, base); node == nil {
				continue
			}
		}
		l, b, ok := r.limit(node, where, behaviour{}, base)
		if !ok {
			continue
		}
		l.Name = name
		if l.Formerly != "" {
			r.errorf(node, "%sformerly: an override cannot rename a limit: remove it", where)
		}
		if b.shadow {
			r.errorf(node, "%sshadow: an override cannot set shadow mode: remove it", where)
		}
		if !slices.ContainsFunc(union, func(u Limit) bool { return u.Name == name && u.InFlight == l.InFlight }) {
			original := (&Policy{Limits: union, priced: p.priced}).LimitText(at)
			r.errorf(node, "%s%s is %s in policy %s: an override cannot switch between a rate and in_flight",
				where, quoted(name), original, quoted(p.Name))
		}
		if b.consistency == Strict {
			r.errorf(node, "%sconsistency: the policy is not strict, so an override can't be: remove it", where)
		}
		if b.sampleNode != nil {
			r.errorf(b.sampleNode, "%ssample: a key with an override is never sampled: remove it", where)
		}
		nodes[fieldRef{"limits", len(v.Limits)}] = node
		v.Limits = append(v.Limits, l)
	}
	if len(r.err.Problems) > 0 {
		return nil
	}
	v.Sample, v.Protect = 0, nil // clear Protect, so that an empty list is still an error
	if len(v.Limits) > 0 || len(n.Content) == 0 {
		r.reportDefects(v.planDefects(), "", nodes)
	}
	if len(r.err.Problems) > 0 {
		return nil
	}
	v.Protect = p.Protect
	if i := p.CreditLimit(); i >= 0 && !layered { // a list does not make requests free
		v.Limits = append(v.Limits, p.Limits[i])
	}
	if others != nil { // add the limits that the list omits
		for i, l := range others.Limits {
			if !others.Lacks(i) && !slices.Contains(namesOf(v.Limits), l.Name) {
				v.Limits = append(v.Limits, l)
			}
		}
	}
	return v.part(v.kind, p.union(v.kind))
}

// namesLearned reports whether an override's limits try to change the learned limit.
func (p *Policy) namesLearned(limits *yaml.Node) bool {
	if p.Protect == nil {
		return false
	}
	return len(p.allEnforced()) == 0 || field(limits, learnedName) != nil || field(limits, inFlightField) != nil ||
		slices.ContainsFunc(limits.Content, func(l *yaml.Node) bool { return field(l, inFlightField) != nil })
}

// storedList returns an override's limits as a list, expanding a map if necessary. It returns nil
// after an error.
func (r *reader) storedList(n *yaml.Node, p *Policy) *yaml.Node {
	switch {
	case n.Kind != yaml.MappingNode:
		return n
	case len(n.Content) == 0:
		r.errorf(n, "limits: empty, %s", wantLimitMap)
		return nil
	}
	own := slices.DeleteFunc(slices.Clone(p.Limits), func(l Limit) bool { return l.Shadow || l.Learned })
	list, bases := r.expandMap(n, "limits: ", own, p.allEnforced())
	for i, base := range bases {
		if base == nil && list.Content[i] != nil {
			r.errorf(list.Content[i], "limits: policy %s has no limit %s: want %s, or add it to the policy first",
				quoted(p.Name), quoted(n.Content[2*i].Value), listed(namesOf(p.allEnforced())))
		}
	}
	if slices.Contains(list.Content, nil) || slices.Contains(bases, nil) {
		return nil
	}
	return list
}

// storedNames returns the names of the limits in an override's list. Unnamed limits get the same
// default names as in a policy. If a single unnamed limit's default name does not exist and the
// policy has only one limit, it gets that limit's name.
func (p *Policy) storedNames(list *yaml.Node) []string {
	names := listNames(p.StoredName(), list)
	for i, name := range names {
		names[i] = p.currentLimitName(name)
	}
	if len(names) == 1 && field(list.Content[0], "name") == nil && !slices.Contains(namesOf(p.allEnforced()), names[0]) {
		if only := p.enforcedNames(); len(only) == 1 {
			return only
		}
	}
	return names
}

// enforcedNames returns the names of the policy's own enforced limits, ignoring tiers and
// overrides.
func (p *Policy) enforcedNames() (names []string) {
	for _, l := range p.Limits {
		if !l.Shadow && !l.Learned {
			names = append(names, l.Name)
		}
	}
	return names
}

func namesOf(limits []Limit) (names []string) {
	for _, l := range limits {
		names = append(names, l.Name)
	}
	return names
}

// inherit returns b with the settings of l, as the defaults for a limit that replaces l.
func (b behaviour) inherit(l *Limit) behaviour {
	b.consistency = l.Consistency
	b.onUnreachable, b.hasUnreachable = l.OnUnreachable, true
	b.onOwnerLoss = l.OwnerLoss
	b.durable, b.shadow = l.Durable, l.Shadow
	return b
}

// field returns the value of a field of a mapping, or nil.
func field(n *yaml.Node, name string) *yaml.Node {
	if n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return n.Content[i+1]
		}
	}
	return nil
}

// A partial limit in a stored override holds only the fields that were set. The others are taken from the
// layers below it whenever the override is read, so later changes of the policy or tier reach the key.

// partialField marks a partial limit in a list. Every entry of a map is partial.
const partialField = "partial"

// withoutFields returns a copy of a mapping without the fields for which drop reports true.
func withoutFields(n *yaml.Node, drop func(name string, value *yaml.Node) bool) *yaml.Node {
	c := *n
	c.Content = nil
	for pair := range slices.Chunk(n.Content, 2) {
		if !drop(pair[0].Value, pair[1]) {
			c.Content = append(c.Content, pair...)
		}
	}
	return &c
}

// cutPartial removes partialField from a list item, and returns the field's value.
func (r *reader) cutPartial(n *yaml.Node, where string) (_ *yaml.Node, partial bool) {
	mark := field(n, partialField)
	if mark == nil {
		return n, false
	}
	partial = r.boolean(mark, where+partialField+": ")
	return withoutFields(n, func(name string, _ *yaml.Node) bool { return name == partialField }), partial
}

// completed returns a copy of a partial limit with the missing numbers of base.
func (r *reader) completed(n *yaml.Node, base *Limit) *yaml.Node {
	c := *n
	c.Content = slices.Clone(n.Content)
	r.complete(&c, base)
	return &c
}

// fits reports whether the complete limit n is a valid replacement for base.
func (r *reader) fits(n *yaml.Node, base *Limit) bool {
	trial := &reader{Definition: r.Definition, maxWait: r.maxWait}
	l, _, ok := trial.limit(n, "", behaviour{}, base)
	return ok && l.InFlight == base.InFlight
}

// fitsAnyVariant reports whether a partial limit is valid for the policy, one of its tiers or one of
// its overrides.
func (r *reader) fitsAnyVariant(n *yaml.Node, p *Policy, name string) bool {
	return slices.ContainsFunc(p.allVariants, func(v *Policy) bool {
		base := v.enforcedLimit(name)
		return base != nil && r.fits(r.completed(n, base), base)
	})
}

// layer applies the partial limit n to base and returns the complete limit, or nil if that is
// invalid. Fields that the resulting algorithm does not have are ignored, such as the billing day
// of a daily quota.
func (r *reader) layer(n *yaml.Node, base *Limit) *yaml.Node {
	n = r.completed(n, base)
	algorithm, monthly := bucket.TokenBucket.String(), false
	if quota := field(n, "quota"); quota != nil {
		algorithm, monthly = bucket.CalendarWindow.String(), isMonthly(quota.Value)
	} else if v := field(n, "algorithm"); v != nil {
		algorithm = v.Value
	}
	n = withoutFields(n, func(name string, value *yaml.Node) bool {
		for _, f := range algorithmFields {
			if f.field == name {
				return f.algorithm.String() != algorithm
			}
		}
		return name == "starts" && !monthly ||
			name == "burst" && value.Value != "0" && algorithm != bucket.TokenBucket.String()
	})
	if !r.fits(n, base) {
		return nil
	}
	return n
}

// layerOverTiers applies the limit map of an override in the policy file to each tier. limits is
// the result of applying the map to the policy's own limits. Only tiers with a different result are
// returned.
func (r *reader) layerOverTiers(n *yaml.Node, p *Policy, limits []Limit, layers [][]Limit) (all map[string][]Limit) {
	r = &reader{
		Definition: r.Definition, maxWait: r.maxWait, implicitUnits: slices.Clone(r.implicitUnits), partial: true,
		inheritance: inheritance{hasBudgets: r.inheritance.hasBudgets},
	}
	list, _ := r.expandMap(n, "", layers...)
	for name, tier := range p.Tiers {
		below := namedLimits(p.Name, p.withPlan(tier).Limits)
		var layered []Limit
		for i, l := range limits {
			entry, _ := r.cutPartial(list.Content[i], "")
			var whole *yaml.Node
			at := slices.IndexFunc(below, func(b Limit) bool { return b.Name == l.Name })
			if at >= 0 {
				whole = r.layer(entry, &below[at])
			}
			switch {
			case whole != nil:
				l, _, _ = r.limit(whole, "", behaviour{}, &below[at])
			case !hasAmount(entry):
				continue
			}
			layered = append(layered, l)
		}
		if !reflect.DeepEqual(layered, limits) {
			if all == nil {
				all = make(map[string][]Limit)
			}
			all[name] = layered
		}
	}
	return all
}

func isMonthly(quota string) bool {
	parts, _ := cutRate(quota)
	return calendarUnits[lowerFirst(parts.period)] == bucket.Month
}

// amountFields set how much a limit admits. A partial limit without any of them never adds a limit.
var amountFields = []string{"rate", "quota", inFlightField}

func hasAmount(n *yaml.Node) bool {
	return slices.ContainsFunc(amountFields, func(name string) bool { return field(n, name) != nil })
}

// enforcedLimit returns the variant's enforced limit with the given name, or nil. p may be nil.
func (p *Policy) enforcedLimit(name string) *Limit {
	for _, l := range p.ownLimits() {
		if l.Name == name && !l.Shadow {
			return &l
		}
	}
	return nil
}

func (l storedLimit) isPartial() bool { return l.fields[partialField] == true }

func (l storedLimit) hasAmount() bool {
	return slices.ContainsFunc(amountFields, func(name string) bool { return l.fields[name] != nil })
}

// mergeInto applies the partial limit l to the key's existing limit old. The result is partial only
// if old is.
func (l storedLimit) mergeInto(old storedLimit) storedLimit {
	all := maps.Clone(old.fields)
	drop := func(names ...string) {
		for _, name := range names {
			delete(all, name)
		}
	}
	if l.fields["algorithm"] != nil && l.fields["algorithm"] != old.fields["algorithm"] {
		drop("burst", "max_wait", "max_queue")
	}
	quota, _ := l.fields["quota"].(string)
	switch {
	case l.fields["rate"] != nil && old.fields["quota"] != nil:
		drop("quota", "burst", "algorithm", "zone", "overage", notifyField)
	case l.fields["rate"] != nil:
		drop("burst")
	case quota != "":
		drop("rate", "burst", "algorithm", "max_wait", "max_queue")
	}
	if l.hasAmount() && !isMonthly(quota) && !old.isPartial() {
		drop("starts")
	}
	maps.Copy(all, l.fields)
	if !old.isPartial() {
		drop(partialField)
	}
	return storedLimit{l.name, all}
}

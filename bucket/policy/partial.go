package policy

import (
	"maps"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// A partial limit in a stored override holds only the fields that were set. The others are taken from the
// layers below it whenever the override is read, so later changes of the policy or tier reach the key.

// partialField marks a partial limit in a list. Every entry of a map is partial.
const partialField = "partial"

const needsFinalizing = "needs a finalized cluster: run drossel upgrade finalize"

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
	r = &reader{Definition: r.Definition, maxWait: r.maxWait, implicitUnits: slices.Clone(r.implicitUnits), partial: true}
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

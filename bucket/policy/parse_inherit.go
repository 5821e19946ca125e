package policy

import (
	"cmp"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// The list of a tier or an override decides which limits exist. Each shares its bucket with the limit of the same
// name in the policy, its namesake, and inherits every field of it that it omits, except amounts.

// A readingVersion selects what lists inherit. The former readings are named after their cluster versions.
// A stored file keeps one if it is invalid otherwise.
type readingVersion int

const (
	currentReading readingVersion = iota
	reading7                      // only unit, algorithm, zone, starts, notify and on_unreachable
	reading6                      // only notify and on_unreachable
)

// inheritance is the reader's state for the lists of tiers and overrides.
type inheritance struct {
	version readingVersion
	// hasBudgets makes 10/day in a map a quota. Stored overrides and reading6 keep the rate.
	hasBudgets bool
	// overages has the percentages in the current policy as they are written. A Limit has them rounded down.
	overages map[quotaID]*yaml.Node
	// differsFrom7 is the first item that reading7 reads differently, or nil.
	differsFrom7 *yaml.Node
	// differsFrom6 is set once a limit has been read differently than in reading6.
	differsFrom6 bool
}

// A quotaID tells the quotas of a policy and of its tiers apart.
type quotaID struct {
	name         string
	count, burst int64
}

// noteOverage records the overage of a limit that was read from item.
func (x *inheritance) noteOverage(name string, l *Limit, item *yaml.Node) {
	id, overage := quotaID{name, l.Count, l.Burst}, field(item, "overage")
	if _, isKnown := x.overages[id]; !isKnown && x.overages != nil {
		x.overages[id] = overage
	}
}

// listNames returns the names of the limits in a list, with the default names for unnamed ones.
func listNames(policy string, list *yaml.Node) []string {
	limits := make([]Limit, len(list.Content))
	for i, item := range list.Content {
		if item == nil { // an invalid entry of a map
			continue
		}
		if name := field(item, "name"); name != nil {
			limits[i].Name = name.Value
		}
	}
	return namesOf(namedLimits(policy, limits))
}

// namesakeOf returns the limit from which an item of a list inherits, or nil. The first of layers
// that has the name decides. An unnamed item has its name only from its position, so it inherits only
// if it cannot be meant for a limit that counts something else.
func namesakeOf(item *yaml.Node, name string, layers [][]Limit) *Limit {
	// A limit is alike if it is of the item's kind: both are quotas, or both are rates.
	isAlike := func(l Limit) bool {
		return !l.InFlight && !l.Credits && (l.Algorithm == bucket.CalendarWindow) == (field(item, "quota") != nil)
	}
	for _, limits := range layers {
		at := slices.IndexFunc(limits, func(l Limit) bool { return l.Name == name })
		if at < 0 {
			continue
		}
		namesake := &limits[at]
		isRival := func(l Limit) bool { return isAlike(l) && l.countedUnit() != namesake.countedUnit() }
		isClear := isAlike(*namesake) && (field(item, "unit") != nil || !slices.ContainsFunc(limits, isRival))
		if namesake.Validate() != nil || field(item, "name") == nil && !isClear {
			return nil
		}
		return namesake
	}
	return nil
}

// isPaired reports whether an item of a list certainly stands for the same requests as its namesake: it is
// named, or the list has an item for each limit beside the namesake.
func isPaired(item, list *yaml.Node, namesake *Limit, layers [][]Limit) bool {
	return field(item, "name") != nil || slices.ContainsFunc(layers, func(limits []Limit) bool {
		i := slices.IndexFunc(limits, func(l Limit) bool { return l.Name == namesake.Name })
		return i >= 0 && &limits[i] == namesake && len(limits) == len(list.Content)
	})
}

// heir is reader.limit for an item of a list that has a namesake. Unless the two are paired, the item
// inherits only how the namesake counts.
func (r *reader) heir(item *yaml.Node, where string, defaults behaviour, namesake *Limit, paired bool) (
	l Limit, b behaviour, ok bool,
) {
	inheritsCounting := r.inheritance.version != reading6
	inheritsAll := r.inheritance.version == currentReading && paired
	omits := func(name string) bool { return field(item, name) == nil }
	// What decides how the item is parsed is inherited first, by adding fields to a copy of its YAML.
	// The other fields are set in the parsed limit.
	whole := *item
	whole.Content = slices.Clone(item.Content)
	if inheritsCounting && omits(inFlightField) && !namesake.InFlight {
		if omits("unit") && unitOf(namesake.Unit) != Requests {
			whole.Content = append(whole.Content, textNode("unit", item), textNode(namesake.Unit, item))
		}
		isPlainRate := !omits("rate") && omits("algorithm") && omits("burst")
		if isPlainRate && namesake.Algorithm != bucket.CalendarWindow {
			r.complete(&whole, namesake)
		}
	}
	countsOtherwise := len(whole.Content) > len(item.Content)
	if inheritsAll && r.inheritFields(&whole, defaults, namesake) {
		r.inheritance.differsFrom7 = cmp.Or(r.inheritance.differsFrom7, item)
	}
	l, b, ok = r.limit(&whole, where, defaults, nil)
	written := l
	if inheritsAll && omits("when") && len(namesake.When) > 0 {
		l.When = namesake.When
		r.inheritance.differsFrom7 = cmp.Or(r.inheritance.differsFrom7, item)
	}
	if omits("on_unreachable") {
		l.OnUnreachable = namesake.OnUnreachable
	}
	if l.Algorithm == bucket.CalendarWindow {
		if omits(notifyField) {
			l.Notify = namesake.Notify
		}
		if inheritsCounting && omits("zone") {
			l.Zone = namesake.Zone
		}
		if inheritsCounting && omits("starts") && l.Calendar == bucket.Month {
			l.Starts, l.StartsBy = namesake.Starts, namesake.StartsBy
		}
	}
	// Whatever has changed the bucket is something that reading6 does not inherit.
	countsOtherwise = countsOtherwise || l.Limit != written.Limit || l.StartsBy != written.StartsBy
	r.inheritance.differsFrom6 = r.inheritance.differsFrom6 || countsOtherwise
	return l, b, ok
}

// inheritFields adds to item the overage of namesake, and those of its settings that differ from the policy's
// defaults, unless item has them. It reports whether it has added any.
func (r *reader) inheritFields(item *yaml.Node, defaults behaviour, namesake *Limit) bool {
	written := len(item.Content)
	add := func(name string, value *yaml.Node, differs bool) {
		if differs && field(item, name) == nil {
			item.Content = append(item.Content, textNode(name, item), value)
		}
	}
	boolean := func(is bool) *yaml.Node {
		n := textNode(strconv.FormatBool(is), item)
		n.Tag = "!!bool"
		return n
	}
	add("shadow", boolean(namesake.Shadow), namesake.Shadow != defaults.shadow)
	// Concurrency limits and credits fix the other settings themselves.
	if namesake.InFlight || namesake.Credits || field(item, inFlightField) != nil || field(item, creditsField) != nil {
		return len(item.Content) > written
	}
	add("consistency", textNode(consistencies[namesake.Consistency], item), namesake.Consistency != defaults.consistency)
	add("on_owner_loss", textNode(namesake.OwnerLoss.String(), item), namesake.OwnerLoss != defaults.onOwnerLoss)
	add("durable", boolean(namesake.Durable), namesake.Durable != defaults.durable)
	overage := r.inheritance.overages[quotaID{namesake.Name, namesake.Count, namesake.Burst}]
	add("overage", overage, overage != nil && field(item, "quota") != nil)
	return len(item.Content) > written
}

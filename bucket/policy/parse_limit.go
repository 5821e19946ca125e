package policy

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

var algorithms = []string{
	bucket.TokenBucket.String(), bucket.Pacer.String(), bucket.SlidingWindow.String(), bucket.FixedWindow.String(),
	bucket.FirstHitWindow.String(), bucket.CalendarWindow.String(),
}

// algorithmFields lists the limit fields that only one algorithm supports.
var algorithmFields = []struct {
	field     string
	algorithm bucket.Algorithm
}{
	{"max_wait", bucket.Pacer},
	{"max_queue", bucket.Pacer},
	{"zone", bucket.CalendarWindow},
	{"overage", bucket.CalendarWindow},
	{notifyField, bucket.CalendarWindow},
}

// bucketLimit reads a limit's algorithm and numbers.
func (r *reader) bucketLimit(m *mapping, where string, count countParser) (l bucket.Limit) {
	rate := m.values["rate"]
	quota := m.values["quota"]
	algorithm := m.values["algorithm"]
	if algorithm != nil {
		l.Algorithm = bucket.Algorithm(r.enum(algorithm, where, "algorithm", algorithms))
	}
	const wantRate, wantQuota = "COUNT/PERIOD, such as 10/min", "COUNT/PERIOD with a calendar period, such as 10k/month"
	switch {
	case rate != nil && quota != nil:
		r.errorf(quota, "%sa limit cannot have both rate and quota: remove one", where)
		return l
	case l.Algorithm == bucket.CalendarWindow && rate != nil:
		r.errorf(rate, "%sa calendar limit has no rate: write quota instead, such as quota: 10k/month", where)
		return l
	case quota != nil && algorithm != nil && l.Algorithm != bucket.CalendarWindow:
		r.errorf(quota, "%sa %v has no quota: write rate instead, or remove the algorithm", where, l.Algorithm)
		return l
	}
	var err error
	switch {
	case quota != nil:
		l.Algorithm = bucket.CalendarWindow
		if r.expect(quota, yaml.ScalarNode, where+"quota: ", wantQuota) {
			if l, err = parseQuota(quota.Value, count); err != nil {
				r.reportNumber(quota, where, err)
			}
		}
	case l.Algorithm == bucket.CalendarWindow:
		r.required(m, where, "quota", wantQuota)
	default:
		rate = r.required(m, where, "rate", wantRate)
		if rate != nil && r.expect(rate, yaml.ScalarNode, where+"rate: ", wantRate) {
			a := l.Algorithm
			if l, err = parseRate(rate.Value, count); err != nil {
				r.reportNumber(rate, where, err)
			}
			l.Algorithm = a
			if a == bucket.Pacer {
				l.Burst = 0
			}
		}
	}
	for _, f := range algorithmFields {
		if v := m.values[f.field]; v != nil && l.Algorithm != f.algorithm {
			r.errorf(v, "%s%s applies only to a %v, but this limit is a %v: remove it",
				where, f.field, f.algorithm, l.Algorithm)
		}
	}
	r.burst(m, where, &l, count)
	switch l.Algorithm {
	case bucket.Pacer:
		r.pacerQueue(m, where, &l, count)
	case bucket.CalendarWindow:
		r.overage(m, where, &l)
		const wantZone = "a time zone, such as Europe/Berlin"
		if v := m.values["zone"]; v != nil && r.expect(v, yaml.ScalarNode, where+"zone: ", wantZone) {
			l.Zone = v.Value
		}
	}
	return l
}

func (r *reader) burst(m *mapping, where string, l *bucket.Limit, count countParser) {
	v := m.values["burst"]
	if v == nil || !r.expect(v, yaml.ScalarNode, where+"burst: ", "a count, or remove the field") {
		return
	}
	n, err := count.parse(v.Value)
	switch {
	case err != nil:
		r.reportNumber(v, where+"burst: ", err)
	case l.Algorithm == bucket.TokenBucket:
		l.Burst = n
	case n == 0: // a burst of 0 denies all requests, whatever the algorithm
		l.Count = 0
		l.Burst = 0
		l.MaxWait = 0
	default:
		r.errorf(v, "%sburst applies only to a token_bucket, but this limit is a %v: "+
			"remove it, or write 0 to deny all requests", where, l.Algorithm)
	}
}

// pacerQueue reads a pacer's max_wait and max_queue. If only one is set, the other is unbounded. If
// neither is set, no request may wait. An omitted max_wait is inherited from the policy, if that
// has one.
func (r *reader) pacerQueue(m *mapping, where string, l *bucket.Limit, count countParser) {
	wait, queue := m.values["max_wait"], m.values["max_queue"]
	if wait != nil && r.expect(wait, yaml.ScalarNode, where+"max_wait: ", "a duration, such as 250ms") {
		d, err := parseWait(wait.Value)
		if err != nil {
			r.reportNumber(wait, where, err)
		}
		l.MaxWait, l.Burst = d, bucket.MaxTokens
	}
	if queue != nil && r.expect(queue, yaml.ScalarNode, where+"max_queue: ", "a count") {
		n, err := count.parse(queue.Value)
		if err != nil {
			r.reportNumber(queue, where+"max_queue: ", err)
		}
		l.Burst = n
		if wait == nil {
			l.MaxWait = math.MaxInt64
		}
	}
	if wait == nil {
		inheritMaxWait(l, r.maxWait)
	} else if l.MaxWait == 0 && r.maxWait > 0 {
		l.Burst = bucket.MaxTokens // no request waits either way, but two zeros would inherit the policy's max_wait
	}
	if l.Count == 0 {
		l.MaxWait, l.Burst = 0, 0
	}
}

// parseWait parses a duration, which is a period or 0.
func parseWait(text string) (time.Duration, error) {
	if text == "0" || text == "0s" {
		return 0, nil
	}
	d, bad := parsePeriod(strings.Trim(text, " "))
	if bad != nil {
		return 0, &numberError{"max_wait", text, bad.at, bad.want}
	}
	return d, nil
}

// maxOverage is the largest overage, in percent of the quota.
const maxOverage = 1000

// overage reads the percentage by which a quota may be exceeded.
func (r *reader) overage(m *mapping, where string, l *bucket.Limit) {
	v := m.values["overage"]
	const want = "a percentage of the quota, such as 20%"
	if v == nil || !r.expect(v, yaml.ScalarNode, where+"overage: ", want) {
		return
	}
	percent, ok := strings.CutSuffix(v.Value, "%")
	n, bad := parseCount(percent)
	switch {
	case !ok || bad != nil || n > maxOverage:
		r.errorf(v, "%soverage %s: want %s, as a whole number up to %d%%", where, quoted(v.Value), want, maxOverage)
	case l.Count > bucket.MaxTokens/(100+n)*100:
		r.errorf(v, "%soverage %s: the quota with its overage exceeds %d (2^53)",
			where, quoted(v.Value), int64(bucket.MaxTokens))
	default:
		l.Burst = l.Count + l.Count/100*n + l.Count%100*n/100
	}
}

// calendarUnits maps the names of quota periods to their values.
var calendarUnits = func() map[string]bucket.Calendar {
	all := map[string]bucket.Calendar{
		"month": bucket.Month, "months": bucket.Month, "year": bucket.Year, "years": bucket.Year,
	}
	for per, c := range map[time.Duration]bucket.Calendar{
		time.Minute: bucket.Minute, time.Hour: bucket.Hour, 24 * time.Hour: bucket.Day, 7 * 24 * time.Hour: bucket.Week,
	} {
		for name, length := range timeUnits {
			if length == per {
				all[name] = c
			}
		}
	}
	return all
}()

// ParseQuota parses a calendar quota such as "10M/month": a count as in ParseCount, a slash or
// "per", and minute, hour, day, week, month or year, or a synonym. The result has no overage, and
// its zone is UTC. Errors are as in ParseCount.
func ParseQuota(text string) (bucket.Limit, error) { return parseQuota(text, parseCount) }

func parseQuota(text string, count countParser) (bucket.Limit, error) {
	parts, found := cutRate(text)
	if !found {
		return bucket.Limit{}, &numberError{"quota", text, len(text) + 1, `want COUNT/PERIOD, such as "10k/month"`}
	}
	n, bad := count(parts.count)
	if bad != nil {
		return bucket.Limit{}, &numberError{"quota", text, parts.countAt + bad.at, bad.want}
	}
	c, ok := calendarUnits[lowerFirst(parts.period)]
	if !ok {
		return bucket.Limit{}, &numberError{"quota", text, parts.periodAt + 1,
			"want minute, hour, day, week, month or year: for other periods write a rate, and algorithm: fixed_window"}
	}
	return bucket.Limit{Algorithm: bucket.CalendarWindow, Count: n, Burst: n, Calendar: c}, nil
}

// FormatLimit formats a limit for display, in the terms of the policy file.
func FormatLimit(l bucket.Limit) string {
	return formatLimit(l, formatCount, func(n int64) string { return strconv.FormatInt(n, 10) })
}

// formatLimit is like FormatLimit, but formats counts with format, and bursts and queue sizes with
// plain.
func formatLimit(l bucket.Limit, format, plain func(int64) string) string {
	switch l.Algorithm {
	case bucket.TokenBucket:
		return fmt.Sprintf("%s, burst %s", formatRate(l, format), plain(l.Burst))
	case bucket.Pacer:
		text := "pacer " + formatRate(l, format)
		if l.MaxWait < math.MaxInt64 {
			text += ", max_wait " + l.MaxWait.String()
		}
		if l.Burst < bucket.MaxTokens {
			text += ", max_queue " + plain(l.Burst)
		}
		return text
	case bucket.CalendarWindow:
		text := fmt.Sprintf("quota %s/%v", format(l.Count), l.Calendar)
		if l.Zone != "" {
			text += ", zone " + l.Zone
		}
		if l.Starts > 1 {
			text += fmt.Sprint(", starts ", l.Starts)
		}
		if l.Burst > l.Count {
			text += ", overage to " + format(l.Burst)
		}
		return text
	default:
		return l.Algorithm.String() + " " + formatRate(l, format)
	}
}

// A limit map is a shorthand with one limit per unit, such as {input_tokens: 200k/min}. In a policy
// it stands for a list of limits that are named after their units. In a tier or an override it
// changes the limits that it names, and keeps the others. Either way, the reader expands the map to
// the equivalent list and then reads that list.

// wantLimitMap is the advice for an empty limit map.
const wantLimitMap = "want limits by unit, such as {requests: 10/min}"

// expandMap converts a limit map to the equivalent list. bases has, for each item, the existing
// limit that the item changes, or nil. An item is nil if an error was reported for it. layers holds
// the limits that the map may change, with earlier layers taking precedence.
func (r *reader) expandMap(n *yaml.Node, where string, layers ...[]Limit) (list *yaml.Node, bases []*Limit) {
	list = &yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Column: n.Column}
	others := namesOf(slices.Concat(layers...))
	slices.Sort(others)
	others = slices.Compact(others)
	lines, isLimit := map[string]int{}, false
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		var l *yaml.Node
		base, several := findBaseLimit(key.Value, layers)
		switch {
		case !r.expectName(key, where):
		case lines[key.Value] > 0:
			r.errorf(key, "%s%s appears twice, first at line %d: remove one", where, quoted(key.Value), lines[key.Value])
		case len(several) > 0:
			r.errorf(key, "%sseveral limits count %s: name one of them: %s", where, key.Value, listed(several))
		case base == nil && key.Value != inFlightField && isReservedInMap(key.Value):
			if !isLimit {
				r.errorf(key, "%s%s is a field of a limit, but the keys of a map are units: "+
					"write a list, such as [{rate: 20/s, burst: 40}], or {requests: 20/s}", where, key.Value)
			}
			isLimit = true
		case base != nil || r.checkNewUnit(key, where, others):
			l = r.expandEntry(key, value, where, base)
		}
		lines[key.Value] = key.Line
		list.Content, bases = append(list.Content, l), append(bases, base)
	}
	return list, bases
}

// isReservedInMap reports whether a name is a field of a limit, and so no unit. Existing files may have
// units that are named like the fields of credits.
func isReservedInMap(name string) bool {
	return name != creditsField && name != notifyBelowField && slices.Contains(limitGrammar.fields, name)
}

// mapName returns the key that refers to l in a limit map, if no other limit has the same unit.
func (l *Limit) mapName() string {
	if l.InFlight {
		return inFlightField
	}
	return unitOf(l.Unit)
}

// findBaseLimit returns the limit that a map key refers to: the limit with that name, or else the
// only limit with that unit. If several limits have the unit, it returns their names instead. All
// limits must be named.
func findBaseLimit(name string, layers [][]Limit) (base *Limit, several []string) {
	for _, limits := range layers {
		if i := slices.IndexFunc(limits, func(l Limit) bool { return l.Name == name }); i >= 0 {
			return &limits[i], nil
		}
	}
	for _, limits := range layers {
		for i := range limits {
			if limits[i].mapName() == name {
				base, several = &limits[i], append(several, limits[i].Name)
			}
		}
		switch len(several) {
		case 0:
		case 1:
			return base, nil
		default:
			return nil, several
		}
	}
	return nil, nil
}

// parserFor returns the parser for amounts of unit.
func (r *reader) parserFor(unit string) countParser {
	if unit == Price && r.Prices != nil {
		return parseBudget
	}
	return parseCount
}

// checkNewUnit reports whether a map key that refers to no existing limit is acceptable as a unit,
// and records an error if not. It rejects likely typos, because a limit on a misspelled unit would
// limit nothing. others holds further names to suggest.
func (r *reader) checkNewUnit(key *yaml.Node, where string, others []string) bool {
	known := append([]string{Requests}, r.Units...)
	near := nearest(key.Value, slices.Concat(known, []string{inFlightField, Price}, others))
	switch problem := nameProblem(key.Value); {
	case problem != "":
		r.errorf(key, "%s%s", where, problem)
	case slices.Contains(known, key.Value), key.Value == inFlightField, key.Value == Price && r.Prices != nil:
		return true
	case key.Value == Price:
		r.errorf(key, "%sa price limit needs prices, and the file has none: "+
			"add them, such as prices: {default: {input_tokens: 3, output_tokens: 15}}", where)
		return false
	case len(near) > 0:
		r.errorf(key, "%sunknown unit %s: did you mean %s? If not, add it to the units of the file",
			where, quoted(key.Value), strings.Join(near, " or "))
	default:
		r.addImplicitUnit(key.Value)
		return true
	}
	return false
}

// collectMapUnits declares the units of all policies' limit maps up front, so that any part of the
// file can refer to them.
func (r *reader) collectMapUnits(policies *yaml.Node) {
	for i := 1; i < len(policies.Content); i += 2 {
		limits := field(policies.Content[i], "limits")
		for j := 0; limits != nil && limits.Kind == yaml.MappingNode && j < len(limits.Content); j += 2 {
			if name := limits.Content[j].Value; nameProblem(name) == "" && !isReservedInMap(name) {
				r.addImplicitUnit(name)
			}
		}
	}
}

// addImplicitUnit declares a unit that the file uses without listing it in units.
func (r *reader) addImplicitUnit(unit string) {
	if unit != Requests && unit != inFlightField && unit != Price &&
		!slices.Contains(r.Units, unit) && !slices.Contains(r.implicitUnits, unit) {
		r.implicitUnits = append(r.implicitUnits, unit)
	}
}

// expandEntry converts one entry of a limit map to a list item. base is the limit that the entry
// changes, or nil.
func (r *reader) expandEntry(key, value *yaml.Node, where string, base *Limit) *yaml.Node {
	l := &yaml.Node{Kind: yaml.MappingNode, Line: key.Line, Column: key.Column}
	add := func(field string, v *yaml.Node) { l.Content = append(l.Content, textNode(field, key), v) }
	switch {
	case base != nil:
		add("name", textNode(base.Name, key))
	case key.Value == inFlightField:
		add("name", key)
	default:
		add("name", key)
		add("unit", key)
	}
	if value.Kind != yaml.MappingNode {
		add(r.amountField(key, value, base), value)
	}
	for _, name := range []string{"name", "unit"} {
		if field(value, name) != nil {
			r.errorf(value, "%s%s: the map key already sets its %s: remove it, or write a list of limits",
				where, key.Value, name)
			return nil
		}
	}
	if value.Kind == yaml.MappingNode {
		l.Content = append(l.Content, value.Content...)
	}
	if r.partial {
		add(partialField, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: "true"})
	} else {
		r.complete(l, base)
	}
	return l
}

// complete adds the numbers of base that entry omits. base may be nil.
func (r *reader) complete(entry *yaml.Node, base *Limit) {
	if base != nil && base.Validate() == nil {
		c := limitPatch{entry, base, formatCount}
		if r.Prices != nil && base.Unit == Price {
			c.format = formatMoney
		}
		c.complete()
	}
}

// amountField returns the field that a scalar in a limit map stands for: in_flight, quota or rate.
// Months and years always mean a quota. Other calendar periods do so if base is a quota, or if they are
// those of a budget.
func (r *reader) amountField(key, value *yaml.Node, base *Limit) string {
	if base == nil && key.Value == inFlightField || base != nil && base.InFlight {
		return inFlightField
	}
	parts, _ := cutRate(value.Value)
	period := lowerFirst(parts.period)
	baseIsQuota := base != nil && base.Algorithm == bucket.CalendarWindow
	switch _, isCalendar := calendarUnits[period]; {
	case !isCalendar:
	case timeUnits[period] == 0, baseIsQuota:
		return "quota"
	case r.inheritance.hasBudgets && r.isBudget(key.Value, timeUnits[period], base):
		r.inheritance.differsFrom6 = true
		return "quota"
	}
	return "rate"
}

// isBudget reports whether an amount per period is meant as a budget: that is a day or longer, or an hour of
// money. An amount that changes base keeps the algorithm that was chosen for it.
func (r *reader) isBudget(unit string, period time.Duration, base *Limit) bool {
	if base != nil {
		unit = base.Unit
	}
	shortest := 24 * time.Hour
	if unit == Price && r.Prices != nil {
		shortest = time.Hour
	}
	keepsAlgorithm := base != nil && (base.Algorithm != bucket.TokenBucket || base.Credits || base.Per >= shortest)
	return period >= shortest && !keepsAlgorithm
}

// textNode returns a string node with the position of at.
func textNode(text string, at *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text, Line: at.Line, Column: at.Column}
}

// A limitPatch is an entry of a limit map that changes an existing limit, in the form of a list
// item. Numbers that the entry omits keep their values from base, except for the burst, which
// follows a new rate.
type limitPatch struct {
	node   *yaml.Node
	base   *Limit
	format func(int64) string // formats amounts in the limit's unit
}

func (c *limitPatch) has(name string) bool { return field(c.node, name) != nil }

// keep adds a field unless the patch already has it.
func (c *limitPatch) keep(name, text string) {
	if !c.has(name) {
		c.node.Content = append(c.node.Content, textNode(name, c.node), textNode(text, c.node))
	}
}

// complete adds the numbers of base that the patch omits. If the patch changes the algorithm, only
// the rate carries over.
func (c *limitPatch) complete() {
	quota := c.base.Algorithm == bucket.CalendarWindow
	algorithm := field(c.node, "algorithm")
	switch {
	case c.base.InFlight:
		c.keep(inFlightField, strconv.FormatInt(c.base.Burst, 10))
	case c.has(inFlightField), quota && c.has("rate"), !quota && c.has("quota"):
	case algorithm == nil || algorithm.Value == c.base.Algorithm.String():
		if quota {
			c.keepQuota()
		} else {
			c.keepRate()
		}
	case !quota:
		c.keep("rate", formatRate(c.base.Limit, c.format))
	}
}

func (c *limitPatch) keepQuota() {
	c.keep("quota", c.format(c.base.Count)+"/"+c.base.Calendar.String())
	if c.base.Zone != "" {
		c.keep("zone", c.base.Zone)
	}
	if overage := c.base.Overage(); overage > 0 && c.base.Count > 0 {
		percent := (overage*100 + c.base.Count - 1) / c.base.Count // the overage was rounded down
		c.keep("overage", strconv.FormatInt(min(maxOverage, percent), 10)+"%")
	}
}

func (c *limitPatch) keepRate() {
	if c.base.Algorithm != bucket.TokenBucket {
		c.keep("algorithm", c.base.Algorithm.String())
	}
	if c.base.Algorithm == bucket.TokenBucket && !c.has("rate") {
		c.keep("burst", c.format(c.base.Burst))
	}
	c.keep("rate", formatRate(c.base.Limit, c.format))
	if c.base.Algorithm != bucket.Pacer || c.base.MaxWait == 0 && c.base.Burst == 0 {
		return
	}
	switch c.base.MaxWait {
	case 0:
		c.keep("max_wait", "0")
	case math.MaxInt64: // only the queue is bounded
	default:
		c.keep("max_wait", fmt.Sprintf("%dns", c.base.MaxWait))
	}
	c.keep("max_queue", c.format(c.base.Burst))
}

package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// Ambiguities returns the errors and warnings of File about text that may not mean what it appears to
// mean, in source order. Each says how to write either meaning. The arguments are those of Warnings.
func Ambiguities(name string, text []byte, set *policy.Set) []policy.Problem {
	return ambiguous(name, text, set).all()
}

func ambiguous(name string, text []byte, set *policy.Set) Report {
	if plain, err := yamltext.Plain(text); err == nil {
		text = plain
	}
	a := &ambiguities{file: name, source: sourceOf(set, string(text))}
	a.checkDoublePrices()
	a.checkEndUsers()
	for _, name := range set.Names() {
		p := a.find(name)
		a.checkRouteParameters(p)
		a.checkLimits(p)
		a.checkReplaces(p)
	}
	return a.Report
}

// ambiguities holds the state of one call to ambiguous.
type ambiguities struct {
	*source
	file string
	Report
}

// warnf adds a warning at a path in the file.
func (a *ambiguities) warnf(path []string, format string, args ...any) {
	a.Warnings = append(a.Warnings, a.problem(path, fmt.Sprintf(format, args...)))
}

// errorf is like warnf, for an error.
func (a *ambiguities) errorf(path []string, format string, args ...any) {
	a.Errors = append(a.Errors, a.problem(path, fmt.Sprintf(format, args...)))
}

func (a *ambiguities) problem(path []string, text string) policy.Problem {
	if path[0] == "policies" {
		text = fmt.Sprintf("policy %q: %s", path[1], text)
	}
	return a.doc().problem(a.file, path, text)
}

func (a *ambiguities) checkLimits(p *policy.Policy) {
	first := map[string]limit{}
	check := func(limits []limit, inherits bool) {
		for _, l := range limits {
			namesake, repeats := first[l.Name]
			if !repeats || !isLongBucket(namesake) {
				a.checkBudget(l)
			}
			if !repeats {
				first[l.Name] = l
			} else if !inherits {
				a.checkRepeated(namesake, l)
			}
		}
	}
	check(a.written(p, p.Limits), false)
	for _, section := range planSections {
		plans := plansOf(p, section)
		for _, name := range sortedKeys(plans) {
			check(a.written(p, plans[name].Limits, section, name), plans[name].KeepOthers)
		}
	}
}

const day = 24 * time.Hour

// isLongBucket reports whether l is a token bucket with the period of a budget.
func isLongBucket(l limit) bool {
	isLong := l.Per >= day || (l.Unit == policy.Price && l.Per >= time.Hour)
	return l.Algorithm == bucket.TokenBucket && l.Count > 0 && isLong
}

// checkBudget refuses a budget in a map of limits that is no quota: money per 24h, or an amount per day that
// only a token bucket's fields make valid.
func (a *ambiguities) checkBudget(l limit) {
	if !isLongBucket(l) {
		return
	}
	amount, _ := a.doc().scalar(l.path()...)
	count, per, _ := strings.Cut(strings.Replace(amount, " per ", "/", 1), "/")
	if amount == "" || l.Unit != policy.Price && strings.ContainsAny(per, "0123456789") {
		return
	}
	period := map[time.Duration]string{time.Hour: "hour", day: "day", 7 * day: "week", 30 * day: "month"}[l.Per]
	a.errorf(l.path(), "%s is a token bucket, which can admit twice that amount in one period: "+
		"write {quota: %s/%s} for a calendar budget, or {rate: %[1]s} to keep the bucket",
		amount, strings.TrimSpace(count), cmp.Or(period, "PERIOD"))
}

// checkRepeated reports if l, in the list of a tier or an override, counts something else than the first limit
// of its name, or could not inherit a field from it.
func (a *ambiguities) checkRepeated(first, l limit) {
	line := a.doc().find(first.path()...).Line
	if l.unit() != first.unit() || l.kind() != first.kind() {
		if l.isPositional() || l.unit() != first.unit() {
			a.warnf(l.path(), "this %s of %s shares the name %q, and so its usage and overrides, with the %s of %s "+
				"on line %d: unless that is intended, give it another name",
				l.kind(), l.unit(), l.Name, first.kind(), first.unit(), line)
		}
		return
	}
	if first.list[2] != "limits" { // tiers inherit nothing from each other
		return
	}
	for _, f := range []struct {
		field, neutral string
		isLost         bool
	}{
		{"overage", "0%", first.Overage() > 0 && l.Overage() == 0 && l.Count >= first.Count},
		{"when", "{}", len(first.When) > 0 && len(l.When) == 0},
		{"shadow", fmt.Sprint(l.Shadow), l.Shadow != first.Shadow},
	} {
		if f.isLost && l.Most() > 0 && first.has(f.field) && !l.has(f.field) {
			a.errorf(l.path(), "it is unclear whether this limit inherits %q from the limit on line %d: "+
				"repeat the field here, or write %[1]s: %[3]s", f.field, line, f.neutral)
		}
	}
}

// checkReplaces reports an error if q replaces a policy without taking over its job.
func (a *ambiguities) checkReplaces(q *policy.Policy) {
	for _, name := range q.Replaces {
		p, path := a.find(name), pathIn(q, "replaces", name)
		if !lifts(q, p) {
			continue
		}
		if p.Usage != nil && !a.decidesBilling(q) {
			a.errorf(path, "it replaces the billed policy %q, so its requests are not billed: "+
				"write usage: true to bill them, or usage: false if they are free", name)
		}
		if gap := undecided(q); gap != "" && !slices.Contains(q.Together(), name) {
			a.errorf(path, `it also replaces policy %q for requests %s, which then have neither limit: exclude them in `+
				`its "when", or move "replaces" to a policy with unlimited: true if that is intended`, name, gap)
		}
	}
}

// decidesBilling reports whether the file says if the requests of q are billed.
func (a *ambiguities) decidesBilling(q *policy.Policy) bool {
	_, isWritten := a.doc().scalar(pathIn(q, "usage")...)
	return isWritten || slices.ContainsFunc(q.Together(), func(name string) bool { return a.find(name).Usage != nil })
}

// undecided describes the requests that q matches but does not limit, or returns "".
func undecided(q *policy.Policy) string {
	if len(q.Limits) == 0 {
		return ""
	}
	isRequired := func(name string) bool {
		test, tested := q.When[name]
		return tested && !test.Absent
	}
	for _, part := range q.Key {
		if q.OnMissing == policy.MissingSkip && !slices.ContainsFunc(alternatives(part), isRequired) {
			return fmt.Sprintf("without %q", part)
		}
	}
	if !slices.ContainsFunc(q.Limits, func(l policy.Limit) bool { return implies(q.When, l.When) }) {
		return "that match none of its limits"
	}
	return ""
}

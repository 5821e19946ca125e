package policy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/redis"
)

// Validate returns nil if the policy can be used, else an error that says all that is wrong with it at once and wraps
// ErrInvalidPolicy. Unnamed limits are no error.
func (p *Policy) Validate() error { return p.asStated().validate(nil) }

// validate is Validate where attributes are of these kinds.
func (p *Policy) validate(kinds map[string]Attribute) error {
	var errs []error
	say := func(text string) {
		errs = append(errs, fmt.Errorf("%w: policy %s: %s", ErrInvalidPolicy, quoted(p.Name), text))
	}
	for _, d := range p.defects() {
		say(d.text)
	}
	condition := func(of string, c Condition) {
		for _, text := range c.wrong(kinds) {
			say(of + text)
		}
	}
	condition("when: ", p.When)
	for i, c := range p.Not {
		if condition(fmt.Sprintf("not %d: ", i+1), c); len(c) == 0 {
			say(fmt.Sprintf("not %d: it always holds, so the policy is for no request: leave it out", i+1))
		}
	}
	for i, l := range p.Limits {
		condition(fmt.Sprintf("limit %d: when: ", i+1), l.When)
	}
	for _, of := range p.plans() {
		for _, value := range slices.Sorted(maps.Keys(of.plans)) {
			where := fmt.Sprintf("%s %s: ", of.name, quoted(value))
			if wrong := p.wrongStanding(of.name, of.plans[value]); wrong != "" {
				say(where + wrong)
			}
			v := p.replaced(of.plans[value])
			for _, d := range v.planDefects() {
				say(where + d.text)
			}
			for i, l := range v.Limits {
				condition(fmt.Sprintf("%slimit %d: when: ", where, i+1), l.When)
			}
		}
	}
	for _, text := range append([]string{p.wrongOverrides(kinds), p.named().wrongUnion(), p.wrongStrict()}, p.wrongStrictness()...) {
		if text != "" {
			say(text)
		}
	}
	return errors.Join(errs...)
}

// list is one of the lists of other policies that a policy has.
type list struct {
	field string
	names []string
}

func (p *Policy) lists() [2]list { return [...]list{{"with", p.With}, {"replaces", p.Replaces}} }

// named returns a deep copy of p in which every limit has a name.
func (p *Policy) named() *Policy {
	c := *p
	c.Key, c.With, c.Not = slices.Clone(p.Key), slices.Clone(p.With), slices.Clone(p.Not)
	c.Replaces, c.FairBy, c.RedisKeys = slices.Clone(p.Replaces), slices.Clone(p.FairBy), slices.Clone(p.RedisKeys)
	if p.Protect != nil {
		c.Protect = new(*p.Protect)
	}
	if p.Usage != nil {
		c.Usage = new(*p.Usage)
	}
	c.Limits = namedLimits(p.Name, p.Limits)
	c.Tiers, c.Overrides, c.Estimates = maps.Clone(p.Tiers), maps.Clone(p.Overrides), maps.Clone(p.Estimates)
	for _, plans := range []map[string]Plan{c.Tiers, c.Overrides} {
		for value, plan := range plans {
			plan.Limits = namedLimits(p.Name, plan.Limits)
			if plan.KeepBack != nil {
				plan.KeepBack = new(*plan.KeepBack)
			}
			plans[value] = plan
		}
	}
	return &c
}

func namedLimits(policy string, limits []Limit) []Limit {
	limits = slices.Clone(limits)
	unnamed := 0
	for i := range limits {
		if limits[i].Name != "" {
			continue
		}
		unnamed++
		limits[i].Name = policy
		if unnamed > 1 {
			limits[i].Name += "-" + strconv.Itoa(unnamed)
		}
	}
	return limits
}

// defect is one thing that is wrong with a policy, and where: a field, and the place in it, or -1 for the whole field.
type defect struct {
	field string
	index int
	text  string
}

// defects returns all that is wrong with the policy, in the order of its fields.
func (p *Policy) defects() []defect {
	var ds []defect
	add := func(field string, index int, format string, args ...any) {
		ds = append(ds, defect{field, index, fmt.Sprintf(format, args...)})
	}
	if wrong := wrongName(p.Name); wrong != "" {
		add("name", -1, "name: %s", wrong)
	}
	if len(p.Key) > MaxKeyParts {
		add("key", -1, "key: %d attributes, want at most %d", len(p.Key), MaxKeyParts)
	}
	for i, attribute := range p.Key {
		if wrong := wrongPart(attribute); wrong != "" {
			add("key", i, "key attribute %d: %s", i+1, wrong)
		} else if slices.Contains(p.Key[:i], attribute) {
			add("key", i, "key attribute %q is named twice: leave one out", attribute)
		}
	}
	if p.OnMissing > MissingSkip {
		add("on_missing", -1, "on_missing %d, want MissingRefuse, MissingDeny or MissingSkip", p.OnMissing)
	}
	for _, of := range p.lists() {
		for i, name := range of.names {
			switch {
			case name == p.Name:
				add(of.field, i, "%s: %s is the policy itself: leave it out", of.field, quoted(name))
			case slices.Contains(of.names[:i], name):
				add(of.field, i, "%s: %s is named twice: leave one out", of.field, quoted(name))
			}
		}
	}
	if n := len(p.Replaces); n > MaxReplaces {
		add("replaces", 0, "replaces: %d policies, want at most %d", n, MaxReplaces)
	}
	if len(p.With) > 0 && p.Sample > 1 {
		add("sample", -1, "sample: one check in %d, but it is decided with other policies, for which each is: leave the sample out", p.Sample)
	}
	for _, text := range slices.Concat(p.wrongWeights(), p.wrongEstimates()) {
		add("cost", -1, "%s", text)
	}
	ds = append(ds, p.limitDefects()...)
	for _, text := range p.wrongSample() {
		add("sample", -1, "%s", text)
	}
	return slices.Concat(ds, p.queueDefects(), p.redisKeyDefects())
}

// limitDefects returns all that is wrong with the limits of the policy.
func (p *Policy) limitDefects() (ds []defect) {
	add := func(field string, index int, format string, args ...any) {
		ds = append(ds, defect{field, index, fmt.Sprintf(format, args...)})
	}
	switch {
	case p.Unlimited && len(p.Limits) > 0:
		add("limits", -1, "limits: there are some, and it is unlimited: leave one of the two out")
		return ds
	case p.Unlimited:
		return ds
	case len(p.Limits) == 0 && p.Protect == nil:
		add("limits", -1, "limits: none, want at least one, such as {rate: 10/min}")
	}
	if len(p.Limits) > MaxLimits {
		add("limits", -1, "limits: %d of them, want at most %d", len(p.Limits), MaxLimits)
	}
	for i, l := range p.Limits {
		if wrong := wrongName(l.Name); wrong != "" && l.Name != "" {
			add("limits", i, "limit %d: name: %s", i+1, wrong)
		}
		if wrong := wrongName(l.Unit); wrong != "" && l.Unit != "" {
			add("limits", i, "limit %d: unit: %s", i+1, wrong)
		}
		if err := l.Validate(); err != nil {
			add("limits", i, "limit %d: %v", i+1, err)
		} else if wrong := cmp.Or(l.wrongInFlight(), p.wrongStarts(i)); wrong != "" {
			add("limits", i, "limit %d: %s", i+1, wrong)
		}
		switch {
		case l.Consistency > Strict:
			add("limits", i, "limit %d: consistency %d, want Leased, Direct or Strict", i+1, l.Consistency)
		case l.Consistency == Strict && !l.InFlight && l.Validate() == nil:
			if why := redis.WhyNot(&l.Limit); why != "" {
				add("limits", i, "limit %d can't be strict: %s", i+1, why)
			}
		}
		if l.OnUnreachable > UnreachableAllow {
			add("limits", i, "limit %d: on_unreachable %d, want UnreachableLocal, UnreachableDeny or UnreachableAllow",
				i+1, l.OnUnreachable)
		}
	}
	named := p.named()
	for i := range named.Limits {
		if text := named.repeats(i); text != "" {
			add("limits", i, "%s", text)
		} else if text := named.wrongBesideProtect(i); text != "" {
			add("limits", i, "limit %d: %s", i+1, text)
		}
	}
	return ds
}

// repeats says what limit i has in common with one before it that it must not, or "". The limits have names.
func (p *Policy) repeats(i int) string {
	l := p.Limits[i]
	unit := l.counts()
	l.OwnerLoss, l.Durable = 0, false
	for j, before := range p.Limits[:i] {
		before.OwnerLoss, before.Durable = 0, false // two that differ in a rule for failures are the same limit twice
		switch {
		case before.Name == l.Name:
			return fmt.Sprintf("limit %d has the name %s of limit %d: give each its own", i+1, quoted(l.Name), j+1)
		case before.Reduced() == l.Reduced() && before.counts() == unit && before.Shadow == l.Shadow && before.When.equal(l.When) &&
			before.StartsBy == l.StartsBy:
			return fmt.Sprintf("limit %d is the same as limit %d (%s): leave one out", i+1, j+1, p.LimitText(j))
		}
	}
	return ""
}

// wrongPart says what is wrong with a part of a key, or "".
func wrongPart(part string) string {
	names := strings.Split(part, "|")
	if len(names) > MaxKeyParts {
		return fmt.Sprintf("%s: %d alternatives, want at most %d", quoted(part), len(names), MaxKeyParts)
	}
	for i, name := range names {
		switch wrong := wrongName(name); {
		case wrong != "" && len(names) > 1:
			return fmt.Sprintf("%s: %s", quoted(part), wrong)
		case wrong != "":
			return wrong
		case slices.Contains(names[:i], name):
			return fmt.Sprintf("%s: %s is named twice: leave one out", quoted(part), quoted(name))
		}
	}
	return ""
}

// wrongName says what is wrong with a name, or "".
func wrongName(name string) string {
	if name == "" || len(name) > MaxNameBytes {
		return fmt.Sprintf("%d bytes, want 1 to %d", len(name), MaxNameBytes)
	}
	for i := range len(name) {
		if c := name[i]; c <= ' ' || c > '~' || strings.IndexByte("\"'`\\", c) >= 0 {
			return fmt.Sprintf("%s has %s at byte %d, want printable ASCII without spaces, quotes and backslashes",
				quoted(name), strconv.Quote(name[i:i+1]), i+1)
		}
	}
	return ""
}

package review

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// State belongs to the stored name of a limit, so a limit is compared only with its namesake.

// eachPlan calls visit with the enforced limits of a policy, and with those of each of its tiers and
// overrides, before and after the edit. A new plan is compared with the limits that its keys had.
func (c *comparison) eachPlan(p, q *policy.Policy, visit func(section, name string, before, after []limit)) {
	visit("", "", c.before.enforced(p, "", ""), c.after.enforced(q, "", ""))
	for _, section := range planSections {
		for _, name := range sortedKeys(plansOf(q, section)) {
			visit(section, name, c.before.enforced(p, section, name), c.after.enforced(q, section, name))
		}
	}
}

// findAdded sets addsLimit and addsProtected if q has a limit without state. p is nil if q is new.
func (c *comparison) findAdded(p, q *policy.Policy) {
	if p == nil {
		p = new(policy.Policy)
	} else if _, change := keyChange(p, q); change != "" {
		p = new(policy.Policy)
	}
	c.eachPlan(p, q, func(_, _ string, before, after []limit) {
		for _, is := range after {
			i := indexOf(before, is.stored)
			if i < 0 || before[i].kind() != is.kind() || hasShifted(before[i], is, before, after) {
				c.addsLimit, c.addsProtected = true, c.addsProtected || isProtected(is.Limit)
			}
		}
	})
}

// comparePlans compares the limits of a policy, and those of each tier and override.
func (c *comparison) comparePlans(p, q *policy.Policy) {
	enforced := map[string]bool{} // the names that stored overrides can use
	c.eachPlan(p, q, func(_, _ string, _, after []limit) {
		for _, l := range after {
			enforced[l.stored] = true
		}
	})
	c.eachPlan(p, q, func(section, name string, before, after []limit) {
		_, existed := plansOf(p, section)[name]
		for _, was := range before {
			loss := Loss{Policy: p.Name, Name: was.Name}
			if section == "tiers" {
				loss.Tier = name
			}
			switch i := indexOf(after, was.stored); {
			case section != "" && !existed:
				c.compareWithNewPlan(loss, was, after)
			case i >= 0 && hasShifted(was, after[i], before, after):
				loss.Kind = LimitMoved
				c.reportf(loss, after[i].path(), "unnamed limits are named by position, so this %s takes the name and the %s "+
					"of the %s %q: %s", after[i].kind(), was.state(), was.kind(), was.Name, nameRemedy(before, after))
			case i >= 0:
				c.compareLimits(p, q, loss, was, after[i])
				c.compareLimitScopes(p, loss, was, after[i])
			case isProtected(was.Limit), !isStrict(was.Limit) && !enforced[was.stored]:
				mayBeMove := was.Credits || c.addsProtected || c.addsLimit && !isProtected(was.Limit)
				loss.Kind = c.unlessPlain(LimitChanged, mayBeMove && !plansOf(q, section)[name].Unlimited)
				c.reportf(loss, was.list, "the %s %q is no longer enforced, which detaches its %s: keep it in this policy, "+
					"or if it is renamed, write formerly: %s on it", was.kind(), was.Name, was.state(), yamlName(was.stored))
			}
		}
	})
	for _, section := range planSections {
		before, after := sortedKeys(plansOf(p, section)), sortedKeys(plansOf(q, section))
		removed := without(before, after)
		if section == "tiers" {
			removed = tiersWithout(removed, after)
		}
		for _, name := range removed {
			c.reportRemovedPlan(p, section, name, len(without(after, before)) > 0)
		}
	}
}

// samePeriod reports whether two limits differ at most in their names and amounts.
func (l limit) samePeriod(other limit) bool {
	return l.kind() == other.kind() && l.unit() == other.unit() && l.Per == other.Per && l.Calendar == other.Calendar &&
		reflect.DeepEqual(l.When, other.When)
}

// hasShifted reports whether is has the name of was only by its position, while the period of either is elsewhere.
func hasShifted(was, is limit, before, after []limit) bool {
	return !was.samePeriod(is) && is.isPositional() &&
		(slices.ContainsFunc(after, was.samePeriod) || slices.ContainsFunc(before, is.samePeriod))
}

// nameRemedy says how the limits of after get back the names that they had.
func nameRemedy(before, after []limit) string {
	var steps []string
	for _, is := range after {
		if i := slices.IndexFunc(before, is.samePeriod); i >= 0 && before[i].stored != is.stored {
			field := map[bool]string{true: "name", false: "formerly"}[is.isPositional()]
			steps = append(steps, fmt.Sprintf("%s: %s on the %s of line %d",
				field, yamlName(before[i].stored), is.kind(), is.source.doc().find(is.path()...).Line))
		}
	}
	return "write " + enumerate(append(steps, "a name on each other limit"))
}

func (c *comparison) reportRemovedPlan(p *policy.Policy, section, name string, hasNew bool) {
	loss := Loss{Policy: p.Name, Name: name}
	if section == "overrides" {
		c.reportf(loss, pathIn(p, section), "key %q loses its override: unless that is intended, restore it", name)
		return
	}
	loss.Kind = c.unlessPlain(TierRenamed, hasNew)
	tier := fmt.Sprintf("tier %q", name)
	if p.Attribute(policy.TierAttribute).Hash {
		tier = "a secret tier"
	}
	c.lostTiers[name] = true
	c.reportf(loss, pathIn(p, section), "it no longer has %s, so the customers, API keys and overrides with that tier "+
		"get the default limits: keep the tier until you have moved them", tier)
}

// compareWithNewPlan reports a protected limit of the policy that a new tier or override has under another name.
func (c *comparison) compareWithNewPlan(loss Loss, was limit, after []limit) {
	isKept := func(l limit) bool { return l.stored == was.stored && l.samePeriod(was) }
	i := slices.IndexFunc(after, was.samePeriod)
	if i >= 0 && isProtected(was.Limit) && !slices.ContainsFunc(after, isKept) &&
		len(after[i].list) > len(was.list) { // the plan names it, and not the policy
		c.reportf(loss, after[i].path(), "this %s is named %q, so keys that get it lose "+
			"their usage of %q: write name: %s on it", was.kind(), after[i].Name, was.Name, yamlName(was.Name))
	}
}

// compareLimits compares a limit with its namesake.
func (c *comparison) compareLimits(p, q *policy.Policy, loss Loss, was, is limit) {
	loss.Kind = LimitChanged
	endsQuota := was.Algorithm == bucket.CalendarWindow && isDurable(was.Limit) && !isDurable(is.Limit)
	switch {
	case was.Credits != is.Credits, was.InFlight != is.InFlight, endsQuota && was.kind() != is.kind():
		c.reportf(loss, is.path(), "the %s %q becomes a %s, which detaches its %s: keep it, and add the %[3]s "+
			"under another name", was.kind(), was.Name, is.kind(), was.state())
	case was.unit() != is.unit():
		c.reportf(loss, is.path("unit"), "the %s %q no longer counts %s, so its %s would be read as %s: "+
			"write unit: %[3]s, or give the limit a new name", was.kind(), was.Name, was.unit(), was.state(), is.unit())
	case was.Credits && is.Burst < was.Burst:
		c.reportf(loss, is.path("credits"), "credits fall from %s to %s, so every existing balance loses %s: keep "+
			"credits: %[1]s, or first add %[3]s to each customer with drossel credit add; grant trials as top-ups",
			p.FormatCredits(was.Burst), q.FormatCredits(is.Burst), p.FormatCredits(was.Burst-is.Burst))
	default:
		c.noteLimit(p, q, was, is)
	}
}

package review

import (
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// The methods of this file report the edits that take requests away from a policy that bills them or
// counts them in a protected limit.

// isAccounted reports whether p bills requests or has a protected limit.
func isAccounted(p *policy.Policy) bool { return p.Usage != nil || hasLimit(p, isProtected) }

// accountedThrough returns the accounted policies that decide the requests of p, and remain after the edit.
func (c *comparison) accountedThrough(p *policy.Policy) (all []*policy.Policy) {
	if isAccounted(p) {
		all = append(all, p)
	}
	for _, name := range p.Together() {
		linked := c.before.find(name)
		if now := c.after.Successor(linked); now != nil && isAccounted(linked) && !c.selects(now, p.When, p.Not) {
			all = append(all, linked)
		}
	}
	return all
}

// selects reports whether q plainly matches all requests that satisfy when and none of not.
func (c *comparison) selects(q *policy.Policy, when policy.Condition, not policy.Any) bool {
	excludesMore := func(n policy.Condition) bool { return !c.staysWithin(when, n, not) }
	return !q.IsOnlyNamed() && c.coversSpellings(q.When, when) && !slices.ContainsFunc(q.Not, excludesMore)
}

// compareScopes compares the requests that a policy matches.
func (c *comparison) compareScopes(p, q *policy.Policy) {
	report := func(field, change, remedy string) {
		for _, accounted := range c.accountedThrough(p) {
			c.reportf(Loss{Policy: accounted.Name}, pathIn(q, field), "it no longer counts or bills some requests, "+
				"because %q of policy %q %s: unless that is intended, %s", field, q.Name, change, remedy)
		}
	}
	if !p.IsOnlyNamed() && !c.selects(q, c.both(p.When, keyIsPresent(p)), slices.Concat(p.Not, c.before.def().Exempt)) {
		report("when", "may match fewer", "keep the former condition, and add new values to its lists")
	}
	if len(p.RedisKeys) > 0 && !c.coversValues("", q.RedisKeys, p.RedisKeys) {
		report("redis_keys", "has lost a pattern", "restore it")
	}
}

// keyIsPresent returns a condition that every request satisfies which p, or a policy in its "with", has counted.
func keyIsPresent(p *policy.Policy) policy.Condition {
	present := policy.Condition{}
	if len(p.Together()) > 0 && p.OnMissing != policy.MissingDeny { // the others may count what p skips
		return present
	}
	for _, part := range p.Key {
		if !strings.Contains(part, "|") {
			present[part] = policy.Test{}
		}
	}
	return present
}

// compareLimitScopes compares the conditions of a limit and of its namesake.
func (c *comparison) compareLimitScopes(p *policy.Policy, loss Loss, was, is limit) {
	if isProtected(was.Limit) && !c.coversSpellings(is.When, c.both(c.scopeOf(p), was.When)) {
		c.reportf(loss, is.path("when"), `the %s %q no longer counts some requests, because its "when" may match fewer: `+
			"unless that is intended, keep the former condition", was.kind(), was.Name)
	}
}

// scopeOf returns a condition that the requests of p satisfy, unless they name it.
func (c *comparison) scopeOf(p *policy.Policy) policy.Condition {
	if len(p.RedisKeys) > 0 || c.before.linked()[p.Name] {
		return nil
	}
	return p.When
}

// compareExemptions reports each condition of exempt that may free more requests of p.
func (c *comparison) compareExemptions(p *policy.Policy) {
	if !isAccounted(p) {
		return
	}
	scope := c.scopeOf(p)
	free := c.before.def().Exempt
	if !c.before.linked()[p.Name] {
		free = slices.Concat(free, p.Not)
	}
	for i, exempt := range c.after.def().Exempt {
		if !c.staysWithin(scope, exempt, free) {
			c.reportf(Loss{Policy: p.Name}, []string{"exempt", strconv.Itoa(i)}, "it no longer counts or bills the "+
				"requests that exempt %d newly matches: unless that is intended, restore the former exemptions", i+1)
		}
	}
}

// compareReplaces reports the policies that q replaces for more requests. p is nil if q is new.
func (c *comparison) compareReplaces(p, q *policy.Policy) {
	const remedy = "to keep their usage and billing, use a tier or an override instead"
	for _, name := range q.Replaces {
		old := c.before.Successor(c.after.find(name))
		if old == nil || !lifts(q, c.after.find(name)) {
			continue
		}
		path := pathIn(q, "replaces", name)
		isNew := !lifts(p, old)
		if isNew && isAccounted(old) {
			c.reportf(Loss{Policy: old.Name}, path, "it no longer counts or bills the requests of policy %q, "+
				"which replaces it: %s", q.Name, remedy)
		}
		if !c.replacesMore(p, q, old) {
			continue
		}
		for _, accounted := range c.accountedThrough(old) {
			isReported := isNew && accounted == old
			if !isReported && !slices.Contains(q.Together(), c.after.Successor(accounted).Name) {
				c.reportf(Loss{Policy: accounted.Name}, path, "it no longer counts or bills some requests, because "+
					"policy %q replaces %q for more of them: %s", q.Name, name, remedy)
			}
		}
	}
}

// replacesMore reports whether q may replace old for requests for which p did not.
func (c *comparison) replacesMore(p, q, old *policy.Policy) bool {
	if !lifts(p, old) {
		return !c.areDisjoint(q.When, old.When)
	}
	isLifted := func(not policy.Condition) bool { return !c.staysWithin(c.both(old.When, q.When), not, q.Not) }
	return !c.staysWithin(old.When, q.When, policy.Any{p.When}) || slices.ContainsFunc(p.Not, isLifted)
}

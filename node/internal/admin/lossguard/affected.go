package lossguard

import (
	"context"
	"errors"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/credits"
	"github.com/drossel-dev/drossel/node/review"
)

// Affected reports, for each of the losses of an edit, whether a key has lost something. The edit may be
// in force already. After an error the search is incomplete, and only the true results are certain.
func (g *Guard) Affected(ctx context.Context, before, after *policy.Set, losses []review.Loss) ([]bool, error) {
	q, err := g.inquire(ctx, before, after)
	affected := make([]bool, len(losses))
	for i, l := range losses {
		affected[i] = q.isAffected(ctx, l)
	}
	return affected, errors.Join(err, q.err, ctx.Err())
}

// inquire searches the buckets of the policies before an edit. After an error, some may be missing.
func (g *Guard) inquire(ctx context.Context, before, after *policy.Set) (q *inquiry, err error) {
	q = &inquiry{
		settingsSearch: g.newSearch(), before: before, after: after,
		decided: map[string]bool{}, isIdle: g.counters.Total() == 0, answers: map[question]bool{},
	}
	for name, counts := range g.counters.All() {
		q.decided[name] = !counts.IsZero()
	}
	for _, name := range before.Names() {
		q.policies = append(q.policies, find(before, name))
	}
	q.buckets, err = g.findBuckets(ctx, q.policies)
	return q, err
}

// An inquiry holds the state of one call to Check or Affected. Its methods take policies of before.
type inquiry struct {
	*settingsSearch
	before, after *policy.Set
	policies      []*policy.Policy
	buckets       map[probe]bool
	decided       map[string]bool // the policies that have decided a request at this node
	isIdle        bool            // the node has decided no request since it started
	answers       map[question]bool
}

// A question identifies a search of the stored settings.
type question struct{ about, policy, name string }

// once runs a search unless its answer is known.
func (q *inquiry) once(key question, run func() bool) bool {
	answer, isKnown := q.answers[key]
	if !isKnown {
		answer = run()
		q.answers[key] = answer
	}
	return answer
}

// find returns the named policy, or nil.
func find(set *policy.Set, name string) *policy.Policy {
	p, _ := set.Policy(name)
	return p
}

// limitsOf returns the enforced limits of p, and of its tiers and overrides.
func limitsOf(p *policy.Policy) (all []*policy.Limit) {
	for _, v := range p.Variants() {
		for i := range v.Limits {
			if !v.Limits[i].Shadow {
				all = append(all, &v.Limits[i])
			}
		}
	}
	return all
}

func hasLimit(p *policy.Policy, is func(*policy.Limit) bool) bool {
	return slices.ContainsFunc(limitsOf(p), is)
}

// isProtected reports whether l is a quota, or never refills. The counts of other limits may always go.
func isProtected(l *policy.Limit) bool {
	return !l.InFlight && l.IsDurable() && (l.Algorithm == bucket.CalendarWindow || l.Credits || l.NeverRefills())
}

func (q *inquiry) isAffected(ctx context.Context, l review.Loss) bool {
	p := find(q.before, l.Policy)
	switch {
	case p == nil && l.Name != "":
		return slices.ContainsFunc(q.policies, func(p *policy.Policy) bool { return q.holdsTier(ctx, p, l.Name) })
	case p == nil:
		return q.losesFileSetting(ctx)
	case l.Name == "":
		return q.losesPolicy(ctx, p, l.Kind)
	case l.Name == "block_for" && p.BlockFor > 0:
		return q.hasBans(p)
	}
	next := q.after.Successor(p)
	if next == nil { // a later edit has removed the whole policy
		next = new(policy.Policy)
	}
	if isRemoved(p.Tiers, next.Tiers, l.Name) && q.holdsTier(ctx, p, l.Name) {
		return true
	}
	isNamed := func(c policy.Customer) bool { return c.ID == l.Name }
	if isRemoved(p.Overrides, next.Overrides, l.Name) && (q.isUsed(p) || q.hasCustomer(ctx, isNamed)) {
		return true
	}
	return q.holdsLimit(ctx, p, l.Name) && (l.Tier == "" || q.holdsTier(ctx, p, l.Tier))
}

func isRemoved(before, after map[string]policy.Plan, name string) bool {
	_, existed := before[name]
	_, remains := after[name]
	return existed && !remains
}

// isUsed reports whether p has decided a request, as far as the cluster still knows.
func (q *inquiry) isUsed(p *policy.Policy) bool {
	return q.decided[p.Name] || hasLimit(p, func(l *policy.Limit) bool { return q.buckets[anyBucket(p, l)] })
}

// hasUsage reports whether a key has protected usage of l. Redis is not searched, so it is taken to have some.
func (q *inquiry) hasUsage(p *policy.Policy, l *policy.Limit) bool {
	return isProtected(l) && (l.Consistency == policy.Strict || q.buckets[usedBucket(p, l)])
}

func (q *inquiry) hasBans(p *policy.Policy) bool {
	return p.BlockFor > 0 && (p.IsStrict() || q.buckets[activeBan(p)])
}

// isAccounting reports whether p has protected usage, or bills somebody.
func (q *inquiry) isAccounting(ctx context.Context, p *policy.Policy) bool {
	if hasLimit(p, func(l *policy.Limit) bool { return q.hasUsage(p, l) }) {
		return true
	}
	if p.Usage == nil {
		return false
	}
	// Without a protected limit, no trace of the requests need survive a restart.
	mayBeForgotten := q.isIdle && !hasLimit(p, isProtected)
	return q.isUsed(p) || (mayBeForgotten && (q.hasCustomers(ctx) || q.hasAPIKeys(ctx)))
}

// losesPolicy judges a loss that concerns all of p.
func (q *inquiry) losesPolicy(ctx context.Context, p *policy.Policy, kind review.LossKind) bool {
	if q.isAccounting(ctx, p) {
		return true
	}
	next := q.after.Successor(p)
	if next == nil || kind == review.KeysChanged {
		return q.hasBans(p) || q.hasEntries(ctx, p)
	}
	if i := p.CreditLimit(); i >= 0 && q.holdsLimit(ctx, p, p.Limits[i].Name) {
		return true
	}
	return slices.ContainsFunc(p.With, func(name string) bool {
		linked := find(q.before, name)
		now := q.after.Successor(linked)
		return (now == nil || !slices.Contains(next.Together(), now.Name)) && q.isAccounting(ctx, linked)
	})
}

// hasEntries reports whether a key has an override or top-ups under p.
func (q *inquiry) hasEntries(ctx context.Context, p *policy.Policy) bool {
	return q.once(question{"entries", p.Name, ""}, func() bool {
		return q.hasEntry(ctx, p, func(string) bool { return true })
	})
}

// holdsLimit reports whether a key has usage, top-ups or an override under the name of a limit.
func (q *inquiry) holdsLimit(ctx context.Context, p *policy.Policy, name string) bool {
	return q.once(question{"limit", p.Name, name}, func() bool {
		if !hasLimit(p, func(l *policy.Limit) bool { return l.Name == name }) {
			return false
		}
		if hasLimit(p, func(l *policy.Limit) bool { return l.Name == name && q.hasUsage(p, l) }) {
			return true
		}
		if i := p.CreditLimit(); i >= 0 && p.Limits[i].Name == name {
			tag := rules.LimitTag(p, &p.Limits[i])
			return q.hasEntry(ctx, p, func(stored string) bool { return credits.Sum(stored, tag) != 0 })
		}
		return q.hasOverride(ctx, p, func(text string) bool { return setsLimit(p, text, name) })
	})
}

// holdsTier reports whether a customer, an API key, an override of p or a caller has the tier.
func (q *inquiry) holdsTier(ctx context.Context, p *policy.Policy, tier string) bool {
	return q.callersSendTier(p, tier) || q.storesTier(ctx, p, tier)
}

// storesTier is holdsTier without callers. p may be nil.
func (q *inquiry) storesTier(ctx context.Context, p *policy.Policy, tier string) bool {
	hasTier := func(k policy.APIKey) bool { return policy.SameTier(k.Tier, tier) }
	isHeld := q.once(question{"tier", "", tier}, func() bool {
		return slices.ContainsFunc(listedKeys(q.before), hasTier) ||
			q.hasCustomer(ctx, func(c policy.Customer) bool { return policy.SameTier(c.Tier, tier) }) ||
			q.hasAPIKey(ctx, hasTier)
	})
	return isHeld || p != nil && q.once(question{"tier", p.Name, tier}, func() bool {
		return q.hasOverride(ctx, p, func(text string) bool { return p.StoredTier(text) == tier })
	})
}

// callersSendTier reports whether requests have brought the tier, which only the amounts of buckets show.
// With customer records or API keys, a bucket may still have the amounts of a tier that its key has left.
func (q *inquiry) callersSendTier(p *policy.Policy, tier string) bool {
	if keys := q.before.APIKeys(); q.before.CustomerAttribute() != "" || (keys != nil && !keys.Shadow) {
		return false
	}
	plan, exists := p.Tiers[tier]
	if len(plan.Limits) == 0 || p.IsStrict() { // it leaves no bucket of its own
		return exists && q.isUsed(p)
	}
	shared := map[probe]bool{}
	addShared := func(limits []policy.Limit) {
		for i := range limits {
			shared[bucketWithAmounts(p, &limits[i])] = true
		}
	}
	addShared(p.Limits)
	for name, other := range p.Tiers {
		if name != tier {
			addShared(other.Limits)
		}
	}
	return slices.ContainsFunc(plan.Limits, func(l policy.Limit) bool {
		own := bucketWithAmounts(p, &l)
		return q.buckets[own] && !shared[own]
	})
}

// losesFileSetting judges the losses of customer records, API keys and units.
func (q *inquiry) losesFileSetting(ctx context.Context) bool {
	if was := q.before.CustomerAttribute(); was != "" && was != q.after.CustomerAttribute() && q.hasCustomers(ctx) {
		return true
	}
	isUsed := slices.ContainsFunc(q.policies, q.isUsed)
	if weakensAPIKeys(q.before.APIKeys(), q.after.APIKeys()) && (isUsed || q.hasAPIKeys(ctx)) {
		return true
	}
	if !isUsed || q.after.Len() == 0 {
		return false
	}
	declared := find(q.after, q.after.Names()[0]).BroughtUnits() // units are declared for a whole file
	return slices.ContainsFunc(q.policies[0].BroughtUnits(), func(unit string) bool {
		return !slices.Contains(declared, unit) && q.mayBeSent(unit)
	})
}

func weakensAPIKeys(was, is *policy.APIKeys) bool {
	if was == nil || was.Shadow {
		return false
	}
	return is == nil || is.Shadow || was.Attribute != is.Attribute || (was.Required && !is.Required)
}

// mayBeSent reports whether the callers of a used file may report a unit.
func (q *inquiry) mayBeSent(unit string) bool {
	counting := slices.DeleteFunc(slices.Clone(q.policies), func(p *policy.Policy) bool {
		return !hasLimit(p, func(l *policy.Limit) bool { return l.Unit == unit })
	})
	return len(counting) == 0 || slices.ContainsFunc(counting, q.isUsed)
}

func listedKeys(set *policy.Set) []policy.APIKey {
	if keys := set.APIKeys(); keys != nil {
		return keys.Keys
	}
	return nil
}

func (q *inquiry) hasAPIKeys(ctx context.Context) bool {
	return len(listedKeys(q.before)) > 0 || q.once(question{about: "API keys"}, func() bool {
		return q.hasAPIKey(ctx, func(policy.APIKey) bool { return true })
	})
}

func (q *inquiry) hasCustomers(ctx context.Context) bool {
	return q.once(question{about: "customers"}, func() bool {
		return q.hasCustomer(ctx, func(policy.Customer) bool { return true })
	})
}

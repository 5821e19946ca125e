package rules

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/settings/expiry"
)

// A refund must skip the limits that its check was not charged to, or was charged to in another
// window. Buckets have no room to record that, so the node derives it from the policy revisions
// that it has seen.

// A replacedPolicy is a revision of a policy whose successor gave some request a new limit, a new
// window or another cost.
type replacedPolicy struct {
	policy *policy.Policy // nil if the policy did not exist or was evicted; it then has no limits
	until  bucket.Instant
}

// history has the replaced policies by name, oldest first. A node's first policies count as having
// always existed. It is immutable.
type history map[string][]replacedPolicy

// maxReplaced bounds the history of a policy, and the former Sets.
const maxReplaced = 16

// recordReplaced adds the policies of previous to the history. previous may be nil.
func (b *Builder) recordReplaced(previous, next *Set) {
	var earlier history
	if known := b.history.Load(); known != nil {
		earlier = *known
	}
	if previous == nil || len(previous.rules) == 0 && earlier == nil || b.Now == nil {
		return
	}
	h, now := history{}, b.Now()
	b.tierChanges.recordListed(previous.Policies, next.Policies, now)
	for name, r := range next.rules {
		list := earlier[name]
		switch prev := previous.rules[name]; {
		case prev == nil:
			list = []replacedPolicy{{nil, now}}
		case gainsLimits(prev.Policy, r.Policy) || changesCosts(prev, r):
			if list = slices.Concat(list, []replacedPolicy{{prev.Policy, now}}); len(list) > maxReplaced {
				list[0].policy, list[1].policy = nil, nil
				list = list[1:]
			}
		}
		if list != nil {
			h[name] = list
		}
	}
	b.history.Store(&h)
}

// ForgetAdded makes all current limits count as having always existed. Call it if they are new only
// to this node, because it has just started.
func (b *Builder) ForgetAdded() {
	b.history.Store(&history{})
	b.former.Store(nil)
	b.tierChanges.clear()
}

// gainsLimits reports whether next gives any request a limit or a window that prev does not.
func gainsLimits(prev, next *policy.Policy) bool {
	keys, tiers := []string{""}, []string{""}
	for _, p := range []*policy.Policy{prev, next} {
		keys = slices.AppendSeq(keys, p.SelectorValues())
		for tier := range p.Tiers {
			tiers = append(tiers, tier)
		}
	}
	for _, key := range keys {
		for _, tier := range tiers {
			before, v := prev.Select(key, tier), next.Select(key, tier)
			if v.Unlimited {
				continue
			}
			for i := range v.Limits {
				if isGained(before, v, i) {
					return true
				}
			}
		}
	}
	return false
}

// changesCosts reports whether a request may cost a limit more or less under next than under prev.
func changesCosts(prev, next *Rule) bool {
	p, n := prev.Policy, next.Policy
	conditions := func(p *policy.Policy) map[string]policy.Condition {
		all := map[string]policy.Condition{}
		for _, l := range p.Limits {
			if len(l.When) > 0 {
				all[l.Name] = l.When
			}
		}
		return all
	}
	return !reflect.DeepEqual(p.Weights, n.Weights) || !reflect.DeepEqual(conditions(p), conditions(n)) ||
		n.LimitsOf(policy.Price) != 0 && !reflect.DeepEqual(prev.Set.Policies.Definition().Prices, next.Set.Policies.Definition().Prices)
}

// isGained reports whether v has limit i, while before lacks it or has it with another window.
// before may be nil.
func isGained(before, v *policy.Policy, i int) bool {
	l := &v.Limits[i]
	j := limitLike(before, l)
	return !v.Lacks(i) && (j < 0 || before.Limits[j].StartsBy != l.StartsBy || !before.Limits[j].IsKindOf(&l.Limit))
}

// Gains returns the tags of the limits that are new to a key, or have a new window, in any tier
// when its override text changes from prev to next. If known is false, prev is unknown and Gains
// returns all the key's limits.
func (r *Rule) Gains(key *policy.Request, prev, next string, known bool) (tags []uint64) {
	with := func(text string, pl *Plan) *Plan {
		if text = r.Set.builder.activeOverride(text); text != "" {
			pl, _ = r.Override(text, pl) // without a plan, nothing is charged
		}
		return pl
	}
	for _, tier := range tierNames(r.Policy) {
		req := inTier(key, tier)
		base := r.Plans(&req).Enforced
		if base == nil || base.IsStrict() {
			continue
		}
		var before *policy.Policy
		if pl := with(prev, base); pl != nil && known {
			before = pl.Policy
		}
		if pl := with(next, base); pl != nil {
			for i, l := range pl.Group.Limits() {
				if isGained(before, pl.Policy, i) && !slices.Contains(tags, l.Tag) {
					tags = append(tags, l.Tag)
				}
			}
		}
	}
	return tags
}

// limitLike returns the index of the variant's limit that has the name, unit and mode of l, or -1. v may
// be nil.
func limitLike(v *policy.Policy, l *policy.Limit) int {
	for i := 0; v != nil && !v.Unlimited && i < len(v.Limits); i++ {
		old := &v.Limits[i]
		if old.Name == l.Name && old.Shadow == l.Shadow && !v.Lacks(i) &&
			cmp.Or(old.Unit, policy.Requests) == cmp.Or(l.Unit, policy.Requests) {
			return i
		}
	}
	return -1
}

// refundable returns the costs of a refund, with 0 for each limit that has not applied to the
// request, with the same window, ever since its check. No cost is higher than it has been since then.
func (p *Plan) refundable(req *policy.Request, cost int64, each []int64) (int64, []int64) {
	b := p.builder
	if b.Now == nil {
		return cost, each
	}
	compare := func(revision *policy.Policy, tierReq *policy.Request) {
		v := p.variantUnder(revision, tierReq)
		each = p.AllCosts(cost, each)
		for i := range p.Limits {
			l := &p.Limits[i]
			if j := limitLike(v, l); j < 0 || !windowOf(v, &v.Limits[j], req).IsKindOf(windowOf(p.Policy, l, req)) {
				each[i] = 0
			} else if former, formerEach, _ := v.Costs(req); formerEach == nil { // an invalid request was not charged
				each[i] = min(each[i], former)
			} else {
				each[i] = min(each[i], formerEach[j])
			}
		}
		cost = slices.Max(each)
	}
	checked := b.Now() - bucket.Instant(min(req.Ago, MaxAgo))
	var revisions []*policy.Policy
	if h := b.history.Load(); h != nil {
		for _, r := range (*h)[p.Name] {
			if r.until > checked {
				revisions = append(revisions, r.policy)
				compare(r.policy, req)
			}
		}
	}
	if req.User != nil && p.Rule != nil {
		former := b.tierChanges.since(req.User.Hash, checked)
		for _, revision := range append(revisions, p.Rule.Policy) {
			tiers := former
			if slices.Contains(former, AnyTier) {
				tiers = tierNames(revision)
			}
			for _, tier := range tiers {
				tierReq := inTier(req, tier)
				compare(revision, &tierReq)
			}
		}
	}
	if expiry.IsTemporary(p.override) {
		each = p.AllCosts(cost, each)
		p.skipGainedByExpiry(req, each)
		cost = slices.Max(each)
	}
	return cost, each
}

// skipGainedByExpiry zeroes the costs of a refund for the limits that its key has gained since the
// check, because a temporary override has ended. Once the owner has dropped that override, it does
// this itself: see keystore.Stamp.
func (p *Plan) skipGainedByExpiry(req *policy.Request, each []int64) {
	now := p.builder.TimeOfDay()
	for end := range expiry.Ends(p.override, now) {
		if now.Sub(end.At) >= req.Ago {
			continue
		}
		gained := p.Rule.Gains(req, end.Before, end.After, true)
		for i, l := range p.Group.Limits() {
			if slices.Contains(gained, l.Tag) {
				each[i] = 0
			}
		}
	}
}

// variantUnder returns the variant that another revision of the policy would apply to req,
// including p's override. It returns nil if there are no such limits.
func (p *Plan) variantUnder(revision *policy.Policy, req *policy.Request) *policy.Policy {
	if revision == nil {
		return nil
	}
	v := revision.For(req)
	if p.override == "" || v.Unlimited || v.Enforced() == nil {
		return v
	}
	v, _ = applyOverride(p.builder.activeOverride(p.override), v.Enforced(), revision.StoredFor)
	return v
}

// windowOf returns l adjusted to the request's billing day.
func windowOf(v *policy.Policy, l *policy.Limit, req *policy.Request) *bucket.Limit {
	window := l.Limit
	if day := v.BillingDay(req); l.StartsBy != "" && day > 1 {
		window.Starts = day
	}
	return &window
}

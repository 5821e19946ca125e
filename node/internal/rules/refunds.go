package rules

import (
	"cmp"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A refund must leave out the limits that its check was not charged to, or was charged to in another
// window. Keys have no room to remember that, but the node saw the revisions.

// A replaced policy is one whose successor gave some request a new limit or window.
type replaced struct {
	policy *policy.Policy // nil if there was none, or it is forgotten: it has no limits
	until  bucket.Instant
}

// history has the replaced policies by name, oldest first. The first policies of a node count as having
// always been there. It is immutable.
type history map[string][]replaced

// maxReplaced bounds the history of a policy.
const maxReplaced = 16

// noteReplaced adds the policies of previous to the history. previous may be nil.
func (b *Builder) noteReplaced(previous, next *Set) {
	var earlier history
	if known := b.history.Load(); known != nil {
		earlier = *known
	}
	if previous == nil || len(previous.rules) == 0 && earlier == nil || b.Now == nil {
		return
	}
	h, now := history{}, b.Now()
	for name, r := range next.rules {
		list := earlier[name]
		switch was := previous.rules[name]; {
		case was == nil:
			list = []replaced{{nil, now}}
		case gainsLimits(was.Policy, r.Policy):
			if list = slices.Concat(list, []replaced{{was.Policy, now}}); len(list) > maxReplaced {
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

// ForgetAdded makes all limits in force count as having always been there. Call it if they are new
// only to this node, which has just started.
func (b *Builder) ForgetAdded() { b.history.Store(&history{}) }

// gainsLimits reports whether next gives any request a limit or a window that was does not give it.
func gainsLimits(was, next *policy.Policy) bool {
	keys, tiers := []string{""}, []string{""}
	for _, p := range []*policy.Policy{was, next} {
		keys = slices.AppendSeq(keys, p.SelectorValues())
		for tier := range p.Tiers {
			tiers = append(tiers, tier)
		}
	}
	for _, key := range keys {
		for _, tier := range tiers {
			before, v := was.Select(key, tier), next.Select(key, tier)
			if v.Unlimited {
				continue
			}
			for i := range v.Limits {
				l := &v.Limits[i]
				if old := limitLike(before, l); !v.Lacks(i) && (old == nil || old.StartsBy != l.StartsBy || !old.IsKindOf(&l.Limit)) {
					return true
				}
			}
		}
	}
	return false
}

// limitLike returns the limit of a variant that has the name, unit and mode of l, or nil. v may be nil.
func limitLike(v *policy.Policy, l *policy.Limit) *policy.Limit {
	if v == nil || v.Unlimited {
		return nil
	}
	for i := range v.Limits {
		old := &v.Limits[i]
		if old.Name == l.Name && old.Shadow == l.Shadow && !v.Lacks(i) &&
			cmp.Or(old.Unit, policy.Requests) == cmp.Or(l.Unit, policy.Requests) {
			return old
		}
	}
	return nil
}

// refundable returns the costs of a refund without those of the limits that the request has not had, in
// the same window, at all times since its check.
func (p *Plan) refundable(req *policy.Request, cost int64, each []int64) (int64, []int64) {
	h := p.builder.history.Load()
	if h == nil {
		return cost, each
	}
	now := p.builder.Now()
	for _, r := range (*h)[p.Name] {
		if time.Duration(now-r.until) >= req.Ago {
			continue
		}
		v := p.variantUnder(r.policy, req)
		each = p.AllCosts(cost, each)
		for i := range p.Limits {
			l := &p.Limits[i]
			if old := limitLike(v, l); old == nil || !windowOf(v, old, req).IsKindOf(windowOf(p.Policy, l, req)) {
				each[i] = 0
			}
		}
		cost = slices.Max(each)
	}
	return cost, each
}

// variantUnder returns what a request of this plan gets of another revision of the policy. It returns nil
// if that has no limits for it.
func (p *Plan) variantUnder(revision *policy.Policy, req *policy.Request) *policy.Policy {
	if revision == nil {
		return nil
	}
	v := revision.For(req)
	if p.override == "" || v.Unlimited || v.Enforced() == nil {
		return v
	}
	v, _ = applyOverride(p.override, v.Enforced(), revision.StoredFor)
	return v
}

// windowOf returns a limit of a variant, with the billing day of a request.
func windowOf(v *policy.Policy, l *policy.Limit, req *policy.Request) *bucket.Limit {
	window := l.Limit
	if day := v.BillingDay(req); l.StartsBy != "" && day > 1 {
		window.Starts = day
	}
	return &window
}

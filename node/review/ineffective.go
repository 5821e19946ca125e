package review

import (
	"strings"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// checkExempt refuses a policy that matches only exempt requests.
func (r *reviewer) checkExempt(p *policy.Policy) {
	if r.referenced[p.Name] || len(p.When) == 0 {
		return
	}
	for i, c := range r.def.Exempt {
		if implies(p.When, c) {
			r.errorf(pathIn(p, "when"), "policy %q: every request that it matches is exempt (exempt %d), "+
				"so it limits nothing: remove one of the two", p.Name, i+1)
			return
		}
	}
}

// checkReplaced reports an error if q replaces another policy for all of that policy's requests.
func (r *reviewer) checkReplaced(q *policy.Policy) {
	if len(q.Replaces) == 0 || len(q.Not) > 0 {
		return
	}
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		if !r.referenced[p.Name] && lifts(q, p) && implies(p.When, q.When) {
			r.errorf(pathIn(q, "replaces", p.Name), "policy %q replaces policy %q for every request that %[2]q matches, "+
				`so %[2]q limits nothing: narrow the "when" of %[1]q`, q.Name, p.Name)
		}
	}
}

// checkUnlimited refuses an unlimited policy that has no effect, because another policy still
// limits all of its requests.
func (r *reviewer) checkUnlimited(p *policy.Policy) {
	if !p.Unlimited || r.referenced[p.Name] || r.forEnvoy[p.Name] || len(p.When) == 0 ||
		len(p.Tiers)+len(p.Overrides)+len(p.With)+len(p.Replaces) > 0 {
		return
	}
	for i := range r.def.Policies {
		q := &r.def.Policies[i]
		if !q.Unlimited && len(q.Not) == 0 && (len(q.When) > 0 || !r.referenced[q.Name]) && implies(p.When, q.When) {
			r.errorf(pathIn(p, "unlimited"), "policy %q is unlimited, but policy %q still limits its requests: "+
				"add replaces: [%s], or exempt them", p.Name, q.Name, q.Name)
			return
		}
	}
}

// checkZeroBursts refuses a burst of 0 beside an amount that is not 0.
func (r *reviewer) checkZeroBursts(p *policy.Policy) {
	r.forEachLimit(p, func(l *policy.Limit, path ...string) {
		if l.Most() > 0 || l.InFlight {
			return
		}
		field, zeroAmount := "rate", "0/s"
		if l.Algorithm == bucket.CalendarWindow {
			field, zeroAmount = "quota", "0/day"
		}
		amount, _ := r.doc.scalar(append(path, field)...)
		if _, hasBurst := r.doc.scalar(append(path, "burst")...); hasBurst && !strings.HasPrefix(amount, "0") {
			r.errorf(append(path, "burst"), "policy %q: a burst of 0 denies every request, whatever the %s: "+
				"remove it, or also write %s: %s if that is intended", p.Name, field, field, zeroAmount)
		}
	})
}

// checkShardedDebt refuses a policy whose debt in one shard does not close the others.
func (r *reviewer) checkShardedDebt(p *policy.Policy) {
	if p.CostAfter && p.Strict.Shards > 1 {
		r.errorf(pathIn(p, "strict", "shards"), "policy %q: a cost after the response goes to any shard, even an empty one, "+
			"so large costs can exceed the limit several times: remove shards", p.Name)
	}
}

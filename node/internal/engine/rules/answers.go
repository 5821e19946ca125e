package rules

import (
	"math/bits"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// An Answer is one plan's result for a request that several plans decide. The answer of a shadow
// plan is reported, but does not affect the verdict.
type Answer struct {
	Plan      *Plan
	Shadow    bool
	Unlimited bool // nothing limits the key
	CheckOnly bool // nothing was consumed
	Cost      int64
	Each      []int64 // the costs of all limits if they differ
	Decision  *policy.Decision
	Err       error
}

// holdRetryAfter is the RetryAfter of a request whose keys could not all be held at the same time.
const holdRetryAfter = time.Millisecond

// Describe combines one or more answers into d. late means that all keys admitted the request, but
// not at the same time, so that it is denied.
func Describe(answers []Answer, late bool, d *policy.Decision) {
	best := &answers[Decisive(answers)]
	*d = *best.Decision
	if best.Unlimited { // then all answers are unlimited
		d.Remaining = 0
	}
	for i := range answers {
		a := &answers[i]
		if a.Shadow {
			d.ShadowDenied = d.ShadowDenied || a.Err == nil && !a.Decision.Allowed
			continue
		}
		d.Degraded = d.Degraded || a.Decision.Degraded
		if d.Allowed {
			d.RetryAfter = max(d.RetryAfter, a.Decision.Wait())
		}
	}
	switch {
	case best.Shadow: // then all answers are shadow answers
		d.Allowed = true
		d.Degraded = false
		d.Overage = false
		d.Never = false
		d.RetryAfter = 0
		d.DecidedBy, d.Policy = policy.Shadow, best.Plan.Name
	case late:
		d.Allowed = false
		d.Overage = false
		d.RetryAfter = holdRetryAfter
	}
}

// Decisive returns the index of the answer that a decision reports.
func Decisive(answers []Answer) (best int) {
	for i := 1; i < len(answers); i++ {
		if answers[i].outranks(&answers[best]) {
			best = i
		}
	}
	return best
}

// outranks reports whether a describes the request better than b. The order is the same as among
// the limits of one bucket.
func (a *Answer) outranks(b *Answer) bool {
	switch {
	case a.Shadow != b.Shadow:
		return b.Shadow
	case a.Decision.Allowed != b.Decision.Allowed:
		return b.Decision.Allowed
	case !a.Decision.Allowed && a.Decision.Never != b.Decision.Never:
		return a.Decision.Never
	case !a.Decision.Allowed:
		return a.Decision.RetryAfter > b.Decision.RetryAfter
	case (a.cost() == 0) != (b.cost() == 0):
		return b.cost() == 0
	case a.Decision.Overage != b.Decision.Overage:
		return a.Decision.Overage
	}
	// Prefer the limit with room for fewer requests: compare remaining/cost by cross-multiplying.
	hi, lo := bits.Mul64(uint64(a.remaining()), uint64(max(b.cost(), 1)))
	otherHi, otherLo := bits.Mul64(uint64(b.remaining()), uint64(max(a.cost(), 1)))
	return hi < otherHi || hi == otherHi && lo < otherLo
}

// cost returns the request's cost for the deciding limit.
func (a *Answer) cost() int64 {
	if limit := a.Plan.LimitNamed(a.Decision.LimitName); limit >= 0 && limit < len(a.Each) {
		return a.Each[limit]
	}
	return a.Cost
}

// remaining returns the remaining tokens of the deciding limit, unscaled.
func (a *Answer) remaining() int64 {
	if limit := a.Plan.LimitNamed(a.Decision.LimitName); limit >= 0 {
		return a.Decision.Remaining * a.Plan.Scale(limit)
	}
	return a.Decision.Remaining
}

// Uncharge corrects Remaining and ResetAfter in the decision of an allowed request whose cost was
// returned.
func Uncharge(answers []Answer, d *policy.Decision) {
	for i := range answers {
		a := &answers[i]
		if a.Shadow || a.CheckOnly || a.Unlimited || a.Plan.Name != d.Policy {
			continue
		}
		which := a.Plan.LimitNamed(d.LimitName)
		if which < 0 {
			continue
		}
		cost := a.Cost
		if len(a.Each) > 0 {
			cost = a.Each[which]
		}
		scale := a.Plan.Scale(which)
		limit := &a.Plan.Group.Limits()[which]
		charged := bucket.Decision{Remaining: d.Remaining * scale, ResetAfter: d.ResetAfter}
		switch d.Remaining = min((charged.Remaining+cost)/scale, max(d.Limit, d.Remaining)); {
		case d.Remaining == d.Limit:
			d.ResetAfter = 0
		case limit.Algorithm == bucket.TokenBucket:
			s := bucket.StateFrom(limit, charged, 0)
			s.Tokens += cost
			d.ResetAfter = s.Look(limit, 0, 0).ResetAfter
		}
		return
	}
}

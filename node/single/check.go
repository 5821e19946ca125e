package single

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/rules"
)

// Check decides one request. It takes the cost from every limit of the policy that the request names, or from none. If the request names no policy, all
// policies that match it decide together. A denial is a Decision and not an error. Check never waits.
//
// The error wraps policy.ErrInvalid or policy.ErrUnknownPolicy if the request is wrong, policy.ErrUnavailable if the Limiter does not run, or is the error
// of ctx. Nothing is taken then.
func (l *Limiter) Check(ctx context.Context, req policy.Request) (d policy.Decision, err error) {
	if err := l.accepts(ctx); err != nil {
		return d, err
	}
	err = l.checkBy(l.rules.Load(), nil, &req, &d)
	return d, err
}

// CheckBatch decides each request as Check does, and returns the results in the same order. An invalid request does not affect the others.
func (l *Limiter) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	results := make([]policy.Result, len(reqs))
	for i := range reqs {
		results[i].Decision, results[i].Err = l.Check(ctx, reqs[i])
	}
	return results
}

// checkInline decides a request that brings a limit of its own.
func (l *Limiter) checkInline(set *rules.Set, req *policy.Request, d *policy.Decision) error {
	pl, err := l.plans.Inline(set, req)
	if err != nil {
		return err
	}
	defer pl.Done()
	if req.Attributes != nil && l.identify(set, req, d) {
		return nil
	}
	return l.check(pl, req, d)
}

// checkBy decides a request. named is the rule of the policy that it names, or nil if that has to be looked up.
func (l *Limiter) checkBy(set *rules.Set, named *rules.Rule, req *policy.Request, d *policy.Decision) (err error) {
	switch {
	case req.ID != "" && req.IsTake():
		return l.checkOnce(set, req, d)
	case req.Limit != nil:
		return l.checkInline(set, req, d)
	}
	if req.Attributes != nil {
		if l.identify(set, req, d) {
			return nil
		}
		lookAtTier(set, req)
	}
	if named == nil {
		if named, err = ruleOf(set, req); err != nil {
			return err
		}
	}
	if named != nil && named.Only != nil && !set.Exempts(req) { // nearly always
		if named.InFlight {
			named.TellPlain(req)
		}
		return l.check(named.Only.For(req), req, d)
	}
	return l.checkMatching(set, named, nil, req, d)
}

// ruleOf returns the rule of the policy that a request names, or nil if it names none.
func ruleOf(set *rules.Set, req *policy.Request) (*rules.Rule, error) {
	if req.Policy == "" {
		return nil, nil
	}
	return set.Rule(req.Policy)
}

// lookAtTier logs a tier that is spelt otherwise than in the policies.
func lookAtTier(set *rules.Set, req *policy.Request) {
	if !req.Refund && set.Policies.HasTiers() {
		set.MisspellsTier(req)
	}
}

// check decides a request by one list of limits.
func (l *Limiter) check(pl *rules.Plan, req *policy.Request, d *policy.Decision) error {
	var q request
	if err := l.read(pl, req, &q); err != nil {
		return err
	}
	l.decideSampled(pl, &q, d)
	return nil
}

// request is a request as the bucket of its key sees it.
type request struct {
	id   bucket.ID
	part int
	cost int64   // of every limit, or the largest
	each []int64 // the costs of all limits if they differ

	checkOnly bool
	refund    bool             // the cost is given back
	ago       time.Duration    // how long ago that was taken
	hold      *hold            // set if the cost is to be held and not taken
	booking   *booking.Request // set if the cost is booked for a reservation, or charged in any case
	isOver    bool             // the reservation was settled before
	claims    int              // how often the request was let begin without a booking
}

// learnKeys is one in how many checks has its key remembered.
const learnKeys = 256

// read finds the bucket that a request is about, and its cost.
func (l *Limiter) read(pl *rules.Plan, req *policy.Request, q *request) (err error) {
	if err = q.price(pl, req); err != nil {
		return err
	}
	if q.checkOnly, q.refund = req.CheckOnly, req.Refund; q.refund || req.Ago != 0 {
		if err := rules.CheckRefund(req); err != nil {
			return err
		}
		q.ago = min(req.Ago, rules.MaxAgo)
	}
	sole := pl.CachedAs(req)
	if sole != "" {
		if k := pl.Keys.Find(sole); k != nil {
			q.id, q.part = k.ID, k.Partition
			return nil
		}
	}
	var room [128]byte
	var key []byte
	if pl.Inline {
		key, err = policy.AppendInlineKey(room[:0], pl.Policy, req)
	} else {
		key, err = pl.Policy.AppendKey(room[:0], req)
	}
	if err != nil {
		return err
	}
	q.id = l.secrets.name(key)
	q.part = l.partitions.Partition(q.id.Bytes())
	if sole != "" && rand.Uint32()%learnKeys == 0 {
		pl.Keys.Learn(sole, q.id, q.part)
	}
	return nil
}

// chargedFor is how long it is remembered that something was charged.
const chargedFor = 10 * time.Second

// price computes the cost of a request. If it is known only when the request has ended, it is charged whatever the limits say.
func (q *request) price(pl *rules.Plan, req *policy.Request) (err error) {
	if pl.IsFlat(req) { // nearly every request
		q.cost, q.each = max(req.Cost, 1), nil
		return nil
	}
	q.cost, q.each, err = pl.Costs(req)
	switch {
	case err != nil || !pl.After || req.Refund:
	case req.CheckOnly:
		q.cost, q.each = pl.LookAfter(req, q.cost, q.each)
	case q.booking == nil:
		q.booking = &booking.Request{Verb: booking.Settle, Number: rand.Uint64(), Valid: chargedFor}
	}
	return err
}

// isCharge says whether a request is charged whatever the limits say.
func (q *request) isCharge() bool { return q.booking != nil && q.booking.Verb == booking.Settle }

// granted returns the answer of a limit. That of a refund, or of what is charged in any case, is never a denial.
func (q *request) granted(a bucket.Decision) bucket.Decision {
	if q.refund || q.isCharge() {
		a.Allowed, a.RetryAfter = true, 0
	}
	return a
}

// decideSampled decides a request, or repeats the verdict on an earlier one if its policy is sampled.
func (l *Limiter) decideSampled(pl *rules.Plan, q *request, d *policy.Decision) {
	if pl.Sampler == nil || q.checkOnly || q.refund {
		l.decide(pl, q, d)
		return
	}
	unpaid, repeated := pl.Sampler.Repeat(q.id, l.elapsed(), q.cost, d)
	if repeated {
		return
	}
	q.cost += unpaid
	l.decide(pl, q, d)
	pl.Sampler.Learn(q.id, l.elapsed(), unpaid, d, nil)
}

// decide decides with the bucket of a key.
func (l *Limiter) decide(pl *rules.Plan, q *request, d *policy.Decision) {
	now := l.clock.Now()
	a, which, err := l.take(pl.Group, q, now)
	if err != nil { // no memory for one more key
		l.decideByRule(pl, q, now, d)
		return
	}
	pl.Describe(d, a, which, policy.Owner, l.cfg.Name)
}

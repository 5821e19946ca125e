package engine

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/identity"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// Check implements node.Node.Check. It may modify req, and d must be zero.
func (e *Engine) Check(ctx context.Context, req *policy.Request, d *policy.Decision) error {
	err := e.check(ctx, nil, req, d)
	e.Denials.Checked(req, d, err)
	if wantsLimits(req) && err == nil {
		d.Limits = e.listLimits(ctx, *req, d)
	}
	return err
}

// check decides req. h is the Handle of its policy, or nil.
func (e *Engine) check(ctx context.Context, h *Handle, req *policy.Request, d *policy.Decision) (err error) {
	if err := e.cl.Accepts(ctx); err != nil {
		return err
	}
	if req.ID != "" && !req.CheckOnly {
		return e.checkIdempotent(ctx, req, d)
	}
	if req.Refund {
		defer confirmRefund(d, &err)
	}
	set := e.Rules.Load()
	if identity.Applies(set, req) {
		defer identity.NameUser(set, req, d)
		switch who := e.Identity.Identify(ctx, identity.Check, set, req, d); who.Outcome {
		case identity.Denied:
			return nil
		case identity.AnswerPending:
			return e.checkPending(ctx, set, who.Pending, req, d)
		}
	}
	if req.Limit != nil {
		_, err = set.Replace(req)
	}
	e.Coverage.Check(req)
	// The cases share one return, because Go inlines defers only while defers times returns is at most 15.
	switch {
	case err != nil:
	case hasWindows(req):
		err = checkWindows(ctx, e, set, req, d)
	case req.Limit != nil:
		var pl *rules.Plan
		if pl, err = e.resolveInline(set, req, d); pl != nil {
			err = e.checkKey(ctx, pl, req, d, false)
			pl.Done()
		}
	case req.Policy != "":
		var r *rules.Rule
		if r, err = h.ruleIn(set, req.Policy); err == nil {
			err = e.checkNamed(ctx, r, req, d)
		}
	default:
		err = e.checkUnnamed(ctx, set, nil, req, d)
	}
	return err
}

// Allow implements node.Node.Allow.
func (e *Engine) Allow(ctx context.Context, name, key string) (bool, error) {
	if err := e.cl.Accepts(ctx); err != nil {
		return false, err
	}
	var req policy.Request
	var d policy.Decision
	req.Policy = name
	req.Key = key
	req.NoWait = true
	r, err := e.Rules.Load().Rule(name)
	switch {
	case name == "": // all matching policies apply
		err = e.check(ctx, nil, &req, &d)
	case err != nil: // the policy is unknown
	case !isPlainRule(r), identity.Applies(r.Set, &req), r.Set.Exempts(&req): // checkKey alone is not enough
		err = e.check(ctx, nil, &req, &d)
	default:
		e.Coverage.Check(&req)
		verdictOnly := e.Denials.Log() == nil && r.Only.Sampler == nil // these two read the whole decision
		err = e.checkKey(ctx, r.Only.For(&req), &req, &d, verdictOnly)
	}
	e.Denials.Checked(&req, &d, err)
	return d.Allowed && err == nil, err
}

// isPlainRule reports whether a rule has one plan for all requests, and neither a concurrency limit
// to warn of nor usage to meter.
func isPlainRule(r *rules.Rule) bool { return r.Only != nil && !r.InFlight && !r.Meters }

// Wait implements node.Node.Wait. A pacer admits a request with a delay, which Wait then sleeps. If
// ctx would end first, the request is denied instead.
func (e *Engine) Wait(ctx context.Context, req policy.Request) (d policy.Decision, err error) {
	refund := req // Check may modify req
	req.MaxWait = cmp.Or(req.MaxWait, policy.AnyWait)
	if err := e.Check(ctx, &req, &d); err != nil || d.Wait() == 0 || !req.IsTake() {
		return d, err
	}
	if d.DenyIfLate(ctx, time.Now) {
		if req.ID == "" && !d.Degraded { // with an ID, the tokens stay consumed for the retry
			refund.Refund = true
			// a failed refund only under-admits
			_ = e.Check(context.WithoutCancel(ctx), &refund, new(policy.Decision))
		}
		return d, nil
	}
	if err := e.cl.Sleep(ctx, d.Wait()); err != nil {
		return policy.Decision{}, err
	}
	d.Waited, d.RetryAfter = d.Waited+d.RetryAfter, 0
	return d, nil
}

// CheckTrusted decides a request by a rule, for a caller that has identified the user itself. An API key
// is verified if the request has one, but none is required. Unless billed is set, nothing is metered.
func (e *Engine) CheckTrusted(
	ctx context.Context, r *rules.Rule, req *policy.Request, billed bool, d *policy.Decision,
) (err error) {
	defer func() { e.Denials.Checked(req, d, err) }()
	switch who := e.Identity.Identify(ctx, identity.Trusted, r.Set, req, d); {
	case who.Outcome == identity.Denied:
		return nil
	case billed:
		return e.checkNamed(ctx, r, req, d)
	}
	return e.checkMatching(ctx, r.Set, r, nil, req, d)
}

// checkPending decides and meters a check while the limit on invalid API keys has yet to answer.
func (e *Engine) checkPending(
	ctx context.Context, set *rules.Set, p *identity.Pending, req *policy.Request, d *policy.Decision,
) error {
	e.Coverage.Check(req)
	ls, err := e.legsOf(ctx, set, nil, req, false, d)
	a := newAttempt(ls, p)
	if err == nil && len(ls) > 0 {
		err = e.checkAttempt(ctx, &a, d)
	} else {
		err = a.abandon(ctx, err, d)
	}
	if err != nil || !set.Meters || p.Denies(ctx) {
		return err
	}
	var named *rules.Rule
	if req.Policy != "" {
		named, _ = set.Rule(req.Policy) // legsOf has found it
	}
	return e.bill(ctx, set, named, nil, req, d)
}

// checkNamed decides and meters a request that names the policy of r.
func (e *Engine) checkNamed(ctx context.Context, r *rules.Rule, req *policy.Request, d *policy.Decision) (err error) {
	if req.Ago != 0 && e.Rules.Charged(req) != nil {
		return e.refundAcrossRevisions(ctx, r.Set, r, nil, req, d)
	}
	if r.Only != nil && !r.Set.Exempts(req) { // nearly always
		if r.InFlight {
			r.WarnPlainCheck(req)
		}
		err = e.checkKey(ctx, r.Only.For(req), req, d, false)
	} else {
		err = e.checkMatching(ctx, r.Set, r, nil, req, d)
	}
	if err == nil && r.Meters && !e.Usage.Sum(r, req, d) {
		return e.bill(ctx, r.Set, r, nil, req, d)
	}
	return err
}

// checkUnnamed decides and meters a request that names no policy. replaced is as for match.
func (e *Engine) checkUnnamed(
	ctx context.Context, set *rules.Set, replaced []string, req *policy.Request, d *policy.Decision,
) error {
	if req.Ago != 0 && e.Rules.Charged(req) != nil {
		return e.refundAcrossRevisions(ctx, set, nil, replaced, req, d)
	}
	err := e.checkMatching(ctx, set, nil, replaced, req, d)
	if err == nil && set.Meters {
		return e.bill(ctx, set, nil, replaced, req, d)
	}
	return err
}

// checkWindows decides a request whose inline limit has several windows.
func checkWindows(ctx context.Context, e *Engine, set *rules.Set, req *policy.Request, d *policy.Decision) error {
	ls, err := e.legsOf(ctx, set, nil, req, false, d)
	if len(ls) == 0 {
		return err
	}
	defer ls.releasePlans()
	if err := e.checkAttempt(ctx, &attempt{legs: ls}, d); err != nil || d.DecidedBy == policy.Exempt {
		return err
	}
	each := make([]policy.Decision, len(ls))
	for i := range ls {
		switch each[i] = ls[i].d; {
		case each[i].LimitName == d.LimitName: // d describes this window, and is its final decision
			each[i] = *d
		case each[i].Allowed && !d.Allowed: // another window has denied, so this one got its cost back
			rules.Uncharge(ls[i:i+1].answers(nil), &each[i])
		}
	}
	d.Windows = &each
	return nil
}

// checkMatching decides a request by all its keys. named and replaced are as for match.
func (e *Engine) checkMatching(
	ctx context.Context, set *rules.Set, named *rules.Rule, replaced []string, req *policy.Request, d *policy.Decision,
) error {
	if e.decidesEarly(ctx, set, req, d) {
		return nil
	}
	var buf [8]*rules.Rule
	matching, err := set.Match(named, replaced, req, buf[:0])
	if err != nil {
		return err
	}
	if len(matching) == 1 && matching[0].Only != nil && !matching[0].InFlight && !req.SkipMissing { // it needs no legs
		return e.checkKey(ctx, matching[0].Only.For(req), req, d, false)
	}
	room := spareLegs.Get().(*legRoom)
	ls, err := e.locateMatching(ctx, set, named, matching, req, false, d, room[:0])
	defer room.recycle(ls)
	switch {
	case err != nil || ls == nil:
		return err
	case ls.isSimple():
		return e.checkKey(ctx, ls[0].Plan, &ls[0].req, d, false)
	}
	return e.checkAttempt(ctx, &attempt{legs: ls}, d)
}

// checkKey decides a request that has one key and no queue. This is the hot path. With
// verdictOnly, an admission sets only d.Allowed.
func (e *Engine) checkKey(
	ctx context.Context, pl *rules.Plan, req *policy.Request, d *policy.Decision, verdictOnly bool,
) (err error) {
	if e.Rules.AnyOff() && pl.Off().Switch != nil { // it may have to be asked again
		return e.checkAsLeg(ctx, pl, req, d)
	}
	var k key
	k.verdictOnly = verdictOnly
	k.deferred = req.MaxWait != 0 && pl.Pausable // it may wait for a pause, and be decided again
	if err = e.locate(ctx, &k, pl, req); err != nil {
		return err
	}
	if pl.IsStrict() {
		err = e.askStrict(ctx, &k, req, d)
	} else {
		if pl.Sampler != nil || !e.overrides.IsEmpty() {
			if err = e.consultCaches(&k, req, d); err != nil {
				return err
			}
		}
		e.start(ctx, &k, e.cl.Now(), d)
		if !k.done() {
			err = e.finish(ctx, &k, req, d)
		}
	}
	// The key is paused, and the request may wait for that to end. Only legs can wait, so start again.
	if k.pause != 0 && err == nil && k.resumeDelay(ctx, req, d, 0) > 0 {
		return e.checkAsLeg(ctx, pl, req, d)
	}
	if k.answered { // counting was deferred
		k.deferred = false
		k.count(d.Allowed, k.by)
	}
	// Most checks skip the rest of stage 7: an owner or a lease has admitted them, and no sampler, threshold
	// or tally of consumers needs them.
	if k.sampler != nil || !d.Allowed || d.Degraded || k.Plan.Notifies || e.Denials.Wants(k.Plan, d) {
		e.unspent.Revise(ctx, &k.Key, false, d)
		e.record(&k, req, d, err)
	}
	return err
}

// checkAsLeg is checkKey by way of all stages.
func (e *Engine) checkAsLeg(ctx context.Context, pl *rules.Plan, req *policy.Request, d *policy.Decision) error {
	ls := legs{{req: *req}}
	if err := e.locate(ctx, &ls[0].key, pl, &ls[0].req); err != nil {
		return err
	}
	return e.checkAttempt(ctx, &attempt{legs: ls}, d)
}

// A Handle decides requests by one policy, and saves looking it up by name.
type Handle struct {
	engine *Engine
	name   string
	rule   atomic.Pointer[rules.Rule] // as last looked up
}

// InitHandle binds h to the named policy. The error wraps policy.ErrUnknownPolicy.
func (e *Engine) InitHandle(h *Handle, name string) error {
	r, err := e.Rules.Load().Rule(name)
	h.engine, h.name = e, name
	h.rule.Store(r)
	return err
}

// Check is Engine.Check for the handle's policy. It fails if the policy was removed.
func (h *Handle) Check(ctx context.Context, req *policy.Request, d *policy.Decision) error {
	req.Policy, req.Limit = h.name, nil
	err := h.engine.check(ctx, h, req, d)
	h.engine.Denials.Checked(req, d, err)
	if wantsLimits(req) && err == nil {
		d.Limits = h.engine.listLimits(ctx, *req, d)
	}
	return err
}

// ruleIn returns the rule with the given name. h, which may be nil, remembers it.
func (h *Handle) ruleIn(set *rules.Set, name string) (*rules.Rule, error) {
	if h == nil {
		return set.Rule(name)
	}
	if r := h.rule.Load(); r.Set == set {
		return r, nil
	}
	r, err := set.Rule(name)
	if err == nil {
		h.rule.Store(r)
	}
	return r, err
}

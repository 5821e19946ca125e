package engine

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/identity"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// A group is one call of CheckTogether.
type group struct {
	*Engine
	attempt
	set      *rules.Set
	replaced []string   // policies that others replace, for all requests of the group
	repeated [][]string // see rules.Set.Repeated
	reqs     []policy.Request
	results  []policy.Result
	ends     []int // the legs of request i end at legs[ends[i]]
}

// CheckTogether implements node.Node.CheckTogether.
func (e *Engine) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	results := make([]policy.Result, len(reqs))
	if err := e.cl.Accepts(ctx); err != nil {
		return rules.FailAll(results, -1, err)
	}
	if which, err := rules.ValidateTogether(reqs); err != nil {
		return rules.FailAll(results, which, err)
	}
	set := e.Rules.Load()
	isReplaced := func(req policy.Request) bool { return req.Limit != nil && set.Replacement(req.Policy) != nil }
	if slices.ContainsFunc(reqs, isReplaced) { // resolve modifies such a request
		reqs = slices.Clone(reqs)
	}
	g := group{Engine: e, set: set, reqs: reqs, results: results}
	g.isGroup = len(reqs) > 1
	if set.Policies.APIKeys() != nil || set.HasCustomers || set.HasBlocks() {
		g.identifyAll(ctx)
	}
	reqs, g.replaced = g.reqs, set.Replaced(g.reqs)
	g.repeated = set.Repeated(reqs, g.replaced)
	defer g.release()
	which, err := g.decide(ctx)
	if g.dropGuessers(ctx) {
		which, err = g.decide(ctx)
	}
	if err != nil {
		e.Denials.Failed(&reqs[max(which, 0)], err)
		return rules.FailAll(results, which, err)
	}
	// If the usage of an admitted group cannot be stored, its metered requests are refunded and denied.
	mustRefuse := set.Meters && e.Usage.Together(set, g.skippedFor, reqs, results, policy.IsEstimate(ctx))
	if mustRefuse {
		for i := range reqs {
			if reqs[i].IsTake() && reqs[i].Limit == nil {
				e.revoke(ctx, set, g.skippedFor(i), &reqs[i], &results[i].Decision)
			}
		}
	}
	for i := range reqs {
		identity.NameUser(set, &reqs[i], &results[i].Decision)
	}
	e.Denials.Requests.AddGroup(reqs, results)
	// refundAll has cleared the errors of refunds that were not applied, because an error fails the
	// whole group. A group of only refunds has no check to protect, so it reports them after all.
	if hasCheck := slices.ContainsFunc(reqs, func(r policy.Request) bool { return !r.Refund }); !hasCheck {
		confirmRefunds(reqs, results)
	}
	return results
}

// identifyAll is stage 1 for all requests.
func (g *group) identifyAll(ctx context.Context) {
	g.reqs = slices.Clone(g.reqs)
	g.identifyPieces(ctx)
	op := identity.Check
	if slices.ContainsFunc(g.reqs, func(r policy.Request) bool { return r.Refund }) {
		op = identity.CheckBesideRefund
	}
	for i := range g.reqs {
		d := &g.results[i].Decision
		if isDecided(d) { // identifyPieces has decided it
			continue
		}
		if who := g.Identity.Identify(ctx, op, g.set, &g.reqs[i], d); who.Outcome == identity.AnswerPending {
			if g.pending == nil {
				g.pending = make([]*identity.Pending, len(g.reqs))
			}
			g.pending[i] = who.Pending
		}
	}
}

// dropGuessers denies the requests that exceed the limit on invalid API keys, and reports whether there
// are any. If so, nothing has been charged, and the other requests must be decided again.
func (g *group) dropGuessers(ctx context.Context) (dropped bool) {
	for i := range g.pending {
		if g.deniesPending(ctx, i, &g.results[i].Decision) {
			g.pending[i] = nil
			dropped = true
		}
	}
	if dropped {
		g.release()
		g.legs = nil
	}
	return dropped
}

// decide fills in the results. With an error, it returns the index of the request that caused it,
// or -1.
func (g *group) decide(ctx context.Context) (which int, err error) {
	if which, err := g.findLegs(ctx); err != nil {
		return which, err
	}
	g.refundAll(ctx)
	for i := range g.results {
		if err := g.results[i].Err; err != nil {
			return i, err
		}
	}
	for i := range g.reqs {
		d := &g.results[i].Decision
		isRefused := d.DecidedBy == policy.MissingKey || isDecided(d) && !d.Allowed
		if isRefused && !g.reqs[i].Refund { // a refund never denies the group
			g.legs.onlyLook()
		}
	}
	switch {
	case len(g.legs) == 0:
		return 0, nil
	case g.isSimple(): // nothing needs to be held
		i := slices.Index(g.ends, 1) // the request that has the only leg
		return i, g.checkKey(ctx, g.legs[0].Plan, &g.legs[0].req, &g.results[i].Decision, false)
	}
	out, err := g.checkLegs(ctx, &g.attempt)
	if err != nil || out.guessed { // after too many invalid API keys, the caller drops those requests
		return -1, err
	}
	begin := 0
	for i, end := range g.ends {
		if ls, d := g.legs[begin:end], &g.results[i].Decision; len(ls) > 0 {
			g.conclude(ls, out, d)
			if !out.admitted && d.Allowed {
				rules.Uncharge(ls.answers(nil), d)
			}
		}
		begin = end
	}
	return 0, nil
}

// findLegs finds the keys of all requests but refunds, and decides the requests that have none.
func (g *group) findLegs(ctx context.Context) (which int, err error) {
	g.ends = make([]int, len(g.reqs))
	for i := range g.reqs {
		if req, d := &g.reqs[i], &g.results[i].Decision; !req.Refund && !isDecided(d) {
			if req.Limit == nil {
				g.Coverage.Check(req)
			}
			ls, err := g.legsOf(ctx, g.set, g.skippedFor(i), req, false, d)
			if len(ls) == 0 && g.pending != nil { // its decision is final
				if g.deniesPending(ctx, i, d) {
					err = nil // it would reveal that the API key is valid
				}
				g.pending[i] = nil
			}
			if err != nil {
				return i, err
			}
			// If all enforced legs of a request are strict, only Redis can supply its answer.
			// holdInRedis then asks even if the group is denied.
			onlyRedis := !slices.ContainsFunc(ls, func(l leg) bool { return !l.shadow && !l.Plan.IsStrict() })
			for j := range ls {
				ls[j].onlyRedis = onlyRedis
			}
			if g.legs == nil { // legs are large, and most groups have one request
				g.legs = ls
			} else {
				g.legs = append(g.legs, ls...)
			}
		}
		g.ends[i] = len(g.legs)
	}
	return 0, nil
}

// refundAll does all refunds concurrently.
func (g *group) refundAll(ctx context.Context) {
	e := g.Engine
	set := g.set
	reqs := g.reqs
	var wg sync.WaitGroup
	for i := range reqs {
		if r := &g.results[i]; reqs[i].Refund && !isDecided(&r.Decision) {
			replaced := g.skippedFor(i)
			wg.Go(func() {
				if req := reqs[i]; req.Policy == "" && req.Limit == nil { // to the policies that it was charged to
					r.Err = e.checkUnnamed(ctx, set, replaced, &req, &r.Decision)
				} else {
					r.Err = e.check(ctx, nil, &req, &r.Decision)
				}
				// refundError is the error that says only that the refund was not applied, which
				// the decision shows too. Any other error fails the group.
				if errors.Is(r.Err, refundError(&r.Decision)) { // it must not fail the checks of the group
					r.Err = nil
				}
			})
		}
	}
	wg.Wait()
}

func (g *group) release() { g.legs.releasePlans() }

// onlyLook makes the legs take nothing, because the group is denied already. The cost of a past request
// is charged even so.
func (ls legs) onlyLook() {
	for i := range ls {
		if l := &ls[i]; !l.isCharge() {
			l.op, l.req.CheckOnly = opLook, true // a single leg is located again from its request
		}
	}
}

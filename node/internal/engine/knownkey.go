package engine

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
)

// A pendingGuess is the limit on invalid keys, while it is being asked about a request whose API key
// this node knows to be valid. Nothing about the key may be revealed before it has answered.
type pendingGuess struct {
	keys    *apiKeys
	key     *policy.APIKey
	done    chan struct{} // closed when d is set
	d       policy.Decision
	awaited bool
}

// identifyKnown is stage 1 for a known, valid API key. It asks the limit on invalid keys without
// waiting for the answer. If it returns nil, it has done nothing, and the caller must call identify.
func (g *guessLimit) identifyKnown(ctx context.Context, set *rules.Set, req *policy.Request) *pendingGuess {
	e, keys := g.e, set.Policies.APIKeys()
	if keys == nil || keys.Invalid == "" || keys.Shadow || !keys.Verifies(req) || req.Refund || req.Ago != 0 ||
		req.Limit != nil || req.Attributes[keys.Attribute] == "" {
		return nil
	}
	k := e.apiKeys.known(set, req)
	if k == nil {
		return nil
	}
	r, _ := set.Rule(keys.Invalid) // the set has validated the name
	guess := r.Policy.GuessOf(req.Attributes)
	client, err := apikeys.BucketID(e.cl, r.Policy, &guess)
	if err != nil || e.cl.View().Owns(e.cl.PartitionOf(client)) || g.suspects.Has(client, e.cl.Elapsed()) {
		return nil
	}
	anonymous := *req
	anonymous.Identify(nil)
	if set.Exempts(&anonymous) { // it passes without its user if the limit denies it
		return nil
	}
	identified := *req
	identified.Identify(k)
	if !e.Customers.applyKnown(set, &identified) {
		return nil
	}
	*req = identified
	p := &pendingGuess{keys: &e.apiKeys, key: req.User, done: make(chan struct{})}
	place := g.order.Enter(client)
	go func() {
		defer close(p.done)
		p.d = g.guardAt(ctx, r, guess, place, func() policy.KeyVerdict { return policy.KeyValid })
	}()
	return p
}

// denies waits for the limit's answer, and completes stage 1 if it admits the request. p may be nil.
func (p *pendingGuess) denies(ctx context.Context) bool {
	if p == nil {
		return false
	}
	<-p.done
	if p.d.Allowed && !p.awaited {
		p.keys.verdicts[policy.KeyValid].Add(1)
		policy.ReportIdentity(ctx, p.key)
	}
	p.awaited = true
	return !p.d.Allowed
}

// attach hands p to the legs of its request. If the request has ended without any, attach waits for
// p, whose denial replaces the decision or the error. p may be nil.
func (p *pendingGuess) attach(ctx context.Context, ls legs, err error, d *policy.Decision) error {
	if len(ls) > 0 && err == nil {
		ls[0].guess = p
	} else if p.denies(ctx) {
		*d = p.d
		return nil
	}
	return err
}

// checkKnown decides and meters a check that identifyKnown has identified.
func (g *guessLimit) checkKnown(
	ctx context.Context, set *rules.Set, p *pendingGuess, req *policy.Request, d *policy.Decision,
) error {
	e := g.e
	e.countTier(set, req)
	e.Coverage.Check(req)
	ls, err := e.legsOf(ctx, set, nil, req, false, d)
	if err = p.attach(ctx, ls, err, d); err != nil {
		return err
	}
	if len(ls) > 0 {
		out, err := e.checkLegs(ctx, ls)
		if err != nil {
			return err
		}
		e.conclude(ls, out, d)
	}
	if !set.Meters || p.denies(ctx) {
		return nil
	}
	var named *rules.Rule
	if req.Policy != "" {
		named, _ = set.Rule(req.Policy) // legsOf has found it
	}
	return e.bill(ctx, set, named, nil, req, d)
}

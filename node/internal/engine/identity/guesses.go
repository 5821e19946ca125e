package identity

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/record"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
)

// A guessLimit counts invalid API keys under the policy of api_keys.invalid. A client that is over that
// limit is denied before its key is verified, so neither the answer nor its timing depends on the key.
// Only the first such request at a node may take longer with a valid key: see identifyKnown.
type guessLimit struct {
	cl       *cluster.Cluster
	denials  *record.Denials
	decide   Limiter
	order    apikeys.Order
	suspects apikeys.Suspects // their requests wait for the limit, even with a known key

	missingAddress atomic.Uint64 // denials
}

// guard calls verify unless the client is over the limit, and counts an invalid key. If the decision is
// a denial, the verdict must not be revealed.
func (g *guessLimit) guard(
	ctx context.Context, set *rules.Set, attributes map[string]string, verify func() policy.KeyVerdict,
) policy.Decision {
	r, _ := set.Rule(set.Policies.APIKeys().Invalid) // the set has validated the name
	req := r.Policy.GuessOf(attributes)
	client, err := apikeys.BucketID(g.cl, r.Policy, &req)
	if err != nil {
		return g.withoutAddress(ctx, r, &req, verify)
	}
	return g.guardAt(ctx, r, req, g.order.Enter(client), verify)
}

// guardAt is the rest of guard, for a request that has its place among those of its client.
func (g *guessLimit) guardAt(
	ctx context.Context, r *rules.Rule, req policy.Request, place *apikeys.Place, verify func() policy.KeyVerdict,
) policy.Decision {
	d, charged := g.admit(ctx, r, req)
	failed := false
	if d.Allowed {
		v := verify()
		if failed = v != policy.KeyValid && v != policy.KeyUnchecked; failed && !charged {
			d = g.ask(context.WithoutCancel(ctx), r, req) // a client that disconnects has guessed too
		}
	}
	if place.Leave(failed) && d.Allowed && !failed && !charged {
		d, charged = g.admit(ctx, r, req)
	}
	if charged && !failed {
		req.Refund = true
		g.ask(ctx, r, req)
	}
	if failed || !d.Allowed {
		g.suspects.Add(place.Client(), g.cl.Elapsed()+min(d.RetryAfter, time.Hour))
	}
	return d
}

// admit looks whether the client has a failure left. If not, it tries to count one, so that the denial is
// that of any request, and starts a ban. charged is set if that succeeds after all.
func (g *guessLimit) admit(ctx context.Context, r *rules.Rule, req policy.Request) (d policy.Decision, charged bool) {
	look := req
	look.CheckOnly = true
	if d = g.ask(ctx, r, look); d.Allowed || d.Degraded {
		return d, false
	}
	d = g.ask(ctx, r, req)
	return d, d.Allowed
}

func (g *guessLimit) ask(ctx context.Context, r *rules.Rule, req policy.Request) (d policy.Decision) {
	var err error
	if d, err = g.decide(ctx, r, req); err != nil {
		return policy.Decision{Degraded: true, DecidedBy: policy.Timeout, RetryAfter: time.Second, Node: g.cl.Name}
	}
	return d
}

// withoutAddress decides a request whose guesses cannot be counted. It is denied unless the policy skips
// it or is in shadow mode, because omitting the address must not lift the limit.
func (g *guessLimit) withoutAddress(
	ctx context.Context, r *rules.Rule, req *policy.Request, verify func() policy.KeyVerdict,
) policy.Decision {
	d, err := g.decide(ctx, r, *req)
	if err != nil {
		d = policy.Decision{Never: true, DecidedBy: policy.MissingKey, Policy: req.Policy, Node: g.cl.Name}
		g.missingAddress.Add(1)
		g.denials.Denied(nil, 0, req, &d)
	} else if d.Allowed {
		verify()
	}
	return d
}

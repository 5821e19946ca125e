package identity

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/blocks"
)

// identifyBlocked is Identify for a request with a blocked address. It passes if it is exempt, or only accounts
// for a request that was admitted. Its API key is not verified, unless the key's owner may be exempt.
func (id *Identifier) identifyBlocked(
	ctx context.Context, op Operation, b *blocks.Block, set *rules.Set, req *policy.Request, d *policy.Decision,
) Result {
	if set.HasEnded(req, op == Reserve) || isLateCharge(op, set, req) {
		return id.identifySender(ctx, op, set, req, d)
	}
	if set.ExemptsByIdentity() || set.Exempts(req) {
		if id.verify(ctx, op, set, req, d) {
			return Result{Outcome: Denied}
		}
		if set.Exempts(req) {
			return Result{Outcome: Identified}
		}
	}
	set.DenyByBlock(b, req.Policy, req, d)
	d.Node = id.cl.Name
	sent := *req
	if id.keys.denials.Log() != nil {
		id.nameBlocked(ctx, op, set, &sent)
	}
	id.keys.denials.Denied(nil, 0, &sent, d)
	return Result{Outcome: Denied}
}

// blockedLookupPause spaces the lookups of blocked requests, so that their flood cannot load the keys' owners.
const blockedLookupPause = 50 * time.Millisecond

// nameBlocked gives a blocked request the owner of its API key, for the record of its denial.
func (id *Identifier) nameBlocked(ctx context.Context, op Operation, set *rules.Set, req *policy.Request) {
	keys := set.Policies.APIKeys()
	if req.Attributes == nil || !keys.Verifies(req) || keys.Shadow {
		return
	}
	text := req.Attributes[keys.Attribute]
	if text == "" {
		if op != Trusted {
			req.Identify(nil)
		}
		return
	}
	now := id.cl.Elapsed()
	found, _ := set.APIKeys.Find(set.APIKeys.ID(text), now, id.keys.watch)
	next := id.nextBlockedLookup.Load()
	if found.Key == nil && int64(now) >= next && id.nextBlockedLookup.CompareAndSwap(next, int64(now+blockedLookupPause)) {
		found = id.keys.find(ctx, set, text)
	}
	req.Identify(found.Key)
}

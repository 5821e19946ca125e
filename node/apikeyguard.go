package node

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/identity"
)

// Authenticate identifies the client of a gateway by its API key, before any limit is checked. It does
// the work of GuardAPIKey, VerifyAPIKey and Customers.Identify, and enforces the key's addresses. client
// has the client's attributes, usually only ip. The caller must not modify owner. Safe for concurrent use.
//
// Serve the client only if d is Allowed. If not, the verdict says why: KeyValid means that the customer is
// suspended or that their record cannot be read, and KeyUnchecked that the key cannot be read or that the
// client has sent too many invalid keys.
func (n *Node) Authenticate(
	ctx context.Context, key string, client map[string]string,
) (owner *policy.APIKey, verdict policy.KeyVerdict, d policy.Decision) {
	req := policy.Request{Key: key, Attributes: client}
	d.Allowed = true
	who := n.engine.Identity.Identify(ctx, identity.Gateway, n.engine.Rules.Load(), &req, &d)
	return req.User, who.Verdict, d
}

// GuardAPIKey applies the limit on invalid API keys (api_keys.invalid) for a caller that verifies keys
// itself, with FindAPIKey. attributes identify the client, usually by ip. GuardAPIKey calls verify unless
// the client is over the limit, and counts an invalid key. If the decision is not Allowed, respond with
// it, and do not reveal the verdict. Safe for concurrent use.
func (n *Node) GuardAPIKey(
	ctx context.Context, attributes map[string]string, verify func() policy.KeyVerdict,
) policy.Decision {
	return n.engine.Identity.GuardAPIKey(ctx, attributes, verify)
}

// VerifyAPIKey is FindAPIKey for the text of a key, with the cache that checks use. A new key works at
// once, and a revocation applies within a second. Unlike a check, it accepts no key whose owner has been
// unreachable for longer than that. It waits up to 2 s. The caller must not modify the result. Safe for
// concurrent use.
func (n *Node) VerifyAPIKey(ctx context.Context, key string) (*policy.APIKey, policy.KeyVerdict) {
	return n.engine.Identity.VerifyAPIKey(ctx, key)
}

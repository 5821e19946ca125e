package node

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// GuardAPIKey applies the limit on invalid API keys (api_keys.invalid) for a caller that verifies keys
// itself, with FindAPIKey. attributes identify the client, usually by ip. GuardAPIKey calls verify unless
// the client is over the limit, and counts an invalid key. If the decision is not Allowed, respond with
// it, and do not reveal the verdict. Safe for concurrent use.
func (n *Node) GuardAPIKey(
	ctx context.Context, attributes map[string]string, verify func() policy.KeyVerdict,
) policy.Decision {
	return n.engine.GuardAPIKey(ctx, attributes, verify)
}

// VerifyAPIKey is FindAPIKey for the text of a key, with the cache that checks use. A new key works at
// once, and a revocation applies within a second. Unlike a check, it accepts no key whose owner has been
// unreachable for longer than that. It waits up to 2 s. The caller must not modify the result. Safe for
// concurrent use.
func (n *Node) VerifyAPIKey(ctx context.Context, key string) (*policy.APIKey, policy.KeyVerdict) {
	return n.engine.VerifyAPIKey(ctx, key)
}

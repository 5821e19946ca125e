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

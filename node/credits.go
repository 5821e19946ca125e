package node

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// AddCredits tops up the prepaid balance of a key, once for each ID. When it returns without an error, the
// top-up is on disk and at the key's replica, applies at every node, and is audited. It needs Config.Store.
//
// If the error wraps policy.ErrUnavailable, the outcome is unknown: repeat the call with the same ID. After
// policy.ErrInvalid, policy.ErrUnknownPolicy and policy.ErrTopUpConflict, nothing has changed.
func (n *Node) AddCredits(ctx context.Context, t policy.TopUp) (policy.TopUpResult, error) {
	return n.admin.Credits.Add(ctx, &t)
}

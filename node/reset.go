package node

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Reset clears the usage of a key under one policy, or under one of its limits. When it returns, all
// reachable nodes decide by the cleared state. Overrides, request IDs, the slots of running requests and
// the bill stay, and the reset is audited. What was charged before is not refunded afterwards.
//
// Reset waits up to 4 s for an unreachable owner. The error wraps policy.ErrInvalid or
// policy.ErrUnknownPolicy if nothing was done, or policy.ErrUnavailable if some usage may remain.
func (n *Node) Reset(ctx context.Context, req policy.ResetRequest) (policy.ResetResult, error) {
	return n.admin.Resets.Reset(ctx, &req)
}

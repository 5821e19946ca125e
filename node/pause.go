package node

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Pause has all nodes deny a key for d, at most policy.MaxPause, and returns the rest of its pause. A
// running pause is only ever extended, and Reset lifts it. Afterwards, requests resume at the limit's rate.
//
// req names the key as its checks do. It needs their inline limit, or a policy with Pausable. The error wraps
// policy.ErrInvalid or policy.ErrUnknownPolicy if nothing was done, or policy.ErrUnavailable if the key's
// owner has not confirmed the pause.
func (n *Node) Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error) {
	return n.pauser.Pause(ctx, req, d)
}

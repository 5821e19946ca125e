package single

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Reset clears the usage of a key under one policy, or under one of its limits. Request IDs and the slots
// of running requests stay. What was charged before is not refunded afterwards. The errors are those of
// Check.
func (l *Limiter) Reset(ctx context.Context, req policy.ResetRequest) (policy.ResetResult, error) {
	return l.resetter.Do(ctx, &req)
}

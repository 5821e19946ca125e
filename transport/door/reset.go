package door

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Resetter clears the usage of keys, as a node does. It must be safe for concurrent use.
type Resetter interface {
	// Reset clears the usage of the key that req names. Errors that are the caller's fault wrap a
	// sentinel of package policy.
	Reset(ctx context.Context, req policy.ResetRequest) (policy.ResetResult, error)
}

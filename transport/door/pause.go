package door

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Pauser pauses keys, as a node does. It must be safe for concurrent use.
type Pauser interface {
	// Pause denies the key of req for at least d, and returns the rest of its pause. Errors that are the
	// caller's fault wrap a sentinel of package policy.
	Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error)
}

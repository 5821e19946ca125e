package single

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Pause denies a key for d, at most policy.MaxPause, and returns the rest of its pause. req names the key as
// its checks do, with their inline limit or a policy with Pausable. The errors are those of Check.
func (l *Limiter) Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error) {
	return l.pauser.Pause(ctx, req, d)
}

package access

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// Pauser wraps p so that a caller admitted by a Guard may pause only what its access token may check.
// A pause counts as a check against the token's rate limit, which rates counts as in Enforce.
func Pauser(p door.Pauser, rates door.Limiter) door.Pauser { return pauser{p, limiter{rates: rates}} }

type pauser struct {
	next    door.Pauser
	limiter limiter
}

// Pause implements door.Pauser.
func (p pauser) Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error) {
	if err := p.limiter.permitChange(ctx, req); err != nil {
		return 0, err
	}
	return p.next.Pause(ctx, req, d)
}

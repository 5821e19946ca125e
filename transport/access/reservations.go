package access

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// Reservations wraps r so that callers admitted by a Guard are restricted by their access tokens.
// Reserve counts as a check against the token's policies and rate limit, as in Limiter. The other
// calls are not restricted: they require the reservation's ID, and so belong to a request that was
// already admitted.
func Reservations(r door.Reservations, rates door.Limiter) door.Reservations {
	return reservations{r, limiter{rates: rates}}
}

type reservations struct {
	door.Reservations
	limiter limiter
}

// Reserve implements door.Reservations.
func (r reservations) Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	if req.Policy == ratePolicy {
		return policy.Reservation{}, errReserved
	}
	if c, ok := ctx.Value(callerKey{}).(*caller); ok {
		if rejection := r.limiter.enforce(ctx, c, []policy.Request{req.Request}); rejection != nil {
			return policy.Reservation{Decision: rejection.Decision}, rejection.Err
		}
	}
	return r.Reservations.Reserve(ctx, req)
}

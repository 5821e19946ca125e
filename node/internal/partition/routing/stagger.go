package routing

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/ring"
)

// turnoverTime sets the rate at which new guests become ready: one fleet's worth in this time. Removing a dead
// member takes up to 2 s, in which a rollout then stops about an eighth of the fleet.
const turnoverTime = 15 * time.Second

// awaitTurn waits for the delay, or until this guest becomes a member. A program rarely handles signals while
// it starts, so an aborted rollout would kill a waiting member without a handoff.
func (r *Router) awaitTurn(ctx context.Context, delay time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, delay)
	defer cancel()
	_ = clock.Await(ctx, pollPause, func() bool { return !r.cl.View().IsGuest() })
}

// staggerDelay returns how long the guest that started at boot waits for its turn to become ready. The
// result is less than half of turnoverTime.
//
// A rollout stops an old instance for each new one that is ready, by default up to 40 % of the fleet at once.
// If those exit without a handoff, they may include half of the members, and the quorum is lost.
func staggerDelay(ctx context.Context, fleet []ring.Member, boot uint64) time.Duration {
	ahead, active := 0, 0
	for _, n := range fleet {
		switch {
		case n.State == ring.Active:
			active++
		case n.State == ring.Joining && n.Boot < boot:
			ahead++
		}
	}
	// A rollout cannot stop more nodes than are active, so a fleet that starts from zero need not wait.
	turns := min(ahead, active)
	delay := turnoverTime * time.Duration(turns) / time.Duration(max(len(fleet), 1))
	// The node still has to fetch the policies before the caller's deadline.
	if deadline, ok := ctx.Deadline(); ok {
		return min(delay, time.Until(deadline)/2)
	}
	return delay
}

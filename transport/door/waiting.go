package door

import (
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Queues tells a listener which requests may wait in a queue, so that other requests avoid the
// overhead of waiting.
type Queues struct{ source policySource }

type policySource interface{ Policies() *policy.Set }

// QueuesOf returns the Queues of limiter. They are known only if limiter has a Policies method, as
// a node does.
func QueuesOf(limiter any) Queues {
	source, _ := limiter.(policySource)
	return Queues{source}
}

// Known reports whether the limiter exposes its policies.
func (q Queues) Known() bool { return q.source != nil }

// LongestWait returns the longest time that req may wait. It is 0 if none of the request's policies
// has a queue, and req.MaxWait if the policies are not known.
func (q Queues) LongestWait(req *policy.Request) time.Duration {
	if req.MaxWait <= 0 || q.source == nil {
		return req.MaxWait
	}
	return q.source.Policies().LongestWait(req)
}

// NeedsSlot reports whether req is known to fall under a concurrency limit, which only a reservation obeys.
func (q Queues) NeedsSlot(req *policy.Request) bool {
	return q.source != nil && req.IsTake() && req.Limit == nil && q.source.Policies().CountsInFlight(req)
}

// MaxWait validates a caller's max_wait, and converts it to a Request.MaxWait.
func MaxWait(requested time.Duration) (time.Duration, error) {
	if requested < 0 {
		return 0, fmt.Errorf("max_wait: %v is negative, want how long the request may wait, or 0s", requested)
	}
	return min(requested, policy.AnyWait), nil
}

package door

import (
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Queues tells a door which requests may wait, so that the others do not pay for it.
type Queues struct{ of hasPolicies }

type hasPolicies interface{ Policies() *policy.Set }

// QueuesOf returns the Queues of a limiter. They are known if it has the method Policies of a node.
func QueuesOf(limiter any) Queues {
	of, _ := limiter.(hasPolicies)
	return Queues{of}
}

// Known says whether the limiter tells its policies.
func (q Queues) Known() bool { return q.of != nil }

// LongestWait returns how long a request waits at most: 0 if none of its policies has a queue, and its MaxWait if they are not known.
func (q Queues) LongestWait(req *policy.Request) time.Duration {
	if req.MaxWait <= 0 || q.of == nil {
		return req.MaxWait
	}
	return q.of.Policies().LongestWait(req)
}

// MaxWait returns the Request.MaxWait for the max_wait that a caller has sent.
func MaxWait(asked time.Duration) (time.Duration, error) {
	if asked < 0 {
		return 0, fmt.Errorf("max_wait: %v is negative, want how long the request may wait, or 0s", asked)
	}
	return min(asked, policy.AnyWait), nil
}

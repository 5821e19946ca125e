package envoy

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// responseMargin is the part of Envoy's timeout, in addition to 10% of it, that is kept for
// contacting the key's owner and responding. Envoy treats a late response as a failure, and
// forwards the request. The margin equals Envoy's default timeout, so by default no request waits.
const responseMargin = 20 * time.Millisecond

type deadlineKey struct{}

// Detach returns a context that is not cancelled when Envoy's call ends. A request decided with it
// still waits in a queue no longer than Envoy's timeout allows.
func Detach(ctx context.Context) context.Context {
	if ctx.Value(deadlineKey{}) != nil {
		return context.WithoutCancel(ctx)
	}
	deadline, _ := ctx.Deadline()
	return context.WithValue(context.WithoutCancel(ctx), deadlineKey{}, deadline)
}

// maxWait returns how long a call may wait in a queue. Envoy sends its filter's timeout as
// grpc-timeout, which becomes the deadline of ctx.
func maxWait(ctx context.Context) time.Duration {
	deadline, detached := ctx.Value(deadlineKey{}).(time.Time)
	if !detached {
		deadline, _ = ctx.Deadline()
	}
	if deadline.IsZero() {
		return 0
	}
	left := time.Until(deadline)
	return min(max(0, left-left/10-responseMargin), policy.AnyWait)
}

// allowWaiting gives all requests the same MaxWait if any of them has a policy with a queue.
func (s *Service) allowWaiting(ctx context.Context, reqs []policy.Request) {
	longest, hasQueue := maxWait(ctx), false
	for i := range reqs {
		reqs[i].MaxWait = longest
		hasQueue = hasQueue || s.queues.LongestWait(&reqs[i]) > 0
	}
	if !hasQueue {
		for i := range reqs {
			reqs[i].MaxWait = 0
		}
	}
}

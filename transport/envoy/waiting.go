package envoy

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// answerMargin is kept of Envoy's timeout, beside a tenth of it, to ask the owner of the key and to answer. Envoy takes a late answer for a
// failure, and forwards the request. It is Envoy's default timeout, so with that nobody waits.
const answerMargin = 20 * time.Millisecond

type deadlineKey struct{}

// Detach returns a context that does not end with Envoy's call. A request decided under it still waits no longer than Envoy would.
func Detach(ctx context.Context) context.Context {
	deadline, _ := ctx.Deadline()
	return context.WithValue(context.WithoutCancel(ctx), deadlineKey{}, deadline)
}

// maxWait returns how long a call may wait. Envoy sends the timeout of its filter as grpc-timeout, which is the deadline of ctx.
func maxWait(ctx context.Context) time.Duration {
	deadline, detached := ctx.Value(deadlineKey{}).(time.Time)
	if !detached {
		deadline, _ = ctx.Deadline()
	}
	if deadline.IsZero() {
		return 0
	}
	left := time.Until(deadline)
	return min(max(0, left-left/10-answerMargin), policy.AnyWait)
}

// allowWaiting gives all requests the same MaxWait if one of them has a queue.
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

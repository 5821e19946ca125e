package tracing

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Limiter decides checks. It has the same methods as door.Limiter.
type Limiter interface {
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
	CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result
	CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result
}

// Limiter wraps next so that each call creates a span. The middleware and the interceptors need
// more methods, so use Node for them.
func (t *Tracer) Limiter(next Limiter) Limiter { return tracedLimiter{t, next} }

type tracedLimiter struct {
	tracer *Tracer
	next   Limiter
}

func (l tracedLimiter) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	ctx, span := l.tracer.start(ctx, "drossel.check")
	defer span.End()
	d, err := l.next.Check(ctx, req)
	l.tracer.record(span, &d, err)
	return d, err
}

func (l tracedLimiter) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	ctx, span := l.tracer.start(ctx, "drossel.check_batch")
	defer span.End()
	results := l.next.CheckBatch(ctx, reqs)
	l.tracer.recordAll(span, results)
	return results
}

func (l tracedLimiter) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	ctx, span := l.tracer.start(ctx, "drossel.check_together")
	defer span.End()
	results := l.next.CheckTogether(ctx, reqs)
	l.tracer.recordAll(span, results)
	return results
}

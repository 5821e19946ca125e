package tracing

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Reservations makes reservations, as door.Reservations does.
type Reservations interface {
	Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error)
	Begin(ctx context.Context, id string) (policy.Reservation, error)
	Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error)
	Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error)
	Cancel(ctx context.Context, id string) error
}

// Reservations returns next with a span for each call. For the middleware and the interceptor use Node: they need all its methods.
func (t *Tracer) Reservations(next Reservations) Reservations { return tracedReservations{t, next} }

type tracedReservations struct {
	tracer *Tracer
	next   Reservations
}

func (r tracedReservations) Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	ctx, span := r.tracer.start(ctx, "drossel.reserve")
	defer span.End()
	made, err := r.next.Reserve(ctx, req)
	r.tracer.record(span, &made.Decision, err)
	return made, err
}

func (r tracedReservations) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	ctx, span := r.tracer.start(ctx, "drossel.begin")
	defer span.End()
	made, err := r.next.Begin(ctx, id)
	r.tracer.record(span, &made.Decision, err)
	return made, err
}

func (r tracedReservations) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	ctx, span := r.tracer.start(ctx, "drossel.extend")
	defer span.End()
	made, err := r.next.Extend(ctx, id, to)
	r.tracer.record(span, &made.Decision, err)
	return made, err
}

func (r tracedReservations) Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	ctx, span := r.tracer.start(ctx, "drossel.settle")
	defer span.End()
	recordFailure(ctx, span)
	s, err := r.next.Settle(ctx, id, used)
	r.tracer.recordError(span, err)
	return s, err
}

func (r tracedReservations) Cancel(ctx context.Context, id string) error {
	ctx, span := r.tracer.start(ctx, "drossel.cancel")
	defer span.End()
	recordFailure(ctx, span)
	err := r.next.Cancel(ctx, id)
	r.tracer.recordError(span, err)
	return err
}

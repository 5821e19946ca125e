package tracing

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Reservations is the reservation API. It has the same methods as door.Reservations.
type Reservations interface {
	Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error)
	Begin(ctx context.Context, id string) (policy.Reservation, error)
	Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error)
	Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error)
	Cancel(ctx context.Context, id string) error
}

// Reservations wraps next so that each call creates a span. The middleware and the interceptors
// need more methods, so use Node for them.
func (t *Tracer) Reservations(next Reservations) Reservations { return tracedReservations{t, next} }

type tracedReservations struct {
	tracer *Tracer
	next   Reservations
}

func (r tracedReservations) Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	ctx, span := r.tracer.start(ctx, "drossel.reserve")
	defer span.End()
	res, err := r.next.Reserve(ctx, req)
	r.tracer.record(span, &res.Decision, err)
	return res, err
}

func (r tracedReservations) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	ctx, span := r.tracer.start(ctx, "drossel.begin")
	defer span.End()
	res, err := r.next.Begin(ctx, id)
	r.tracer.record(span, &res.Decision, err)
	return res, err
}

func (r tracedReservations) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	ctx, span := r.tracer.start(ctx, "drossel.extend")
	defer span.End()
	res, err := r.next.Extend(ctx, id, to)
	r.tracer.record(span, &res.Decision, err)
	return res, err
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

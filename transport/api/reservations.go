package api

import (
	"context"
	"fmt"
	"log/slog"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
)

// RegisterReservations serves reservations on s, as Register serves checks.
func RegisterReservations(s grpc.ServiceRegistrar, r door.Reservations, log *slog.Logger) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	drosselv1.RegisterReservationsServer(door.AnyText(s), &reservationsServer{of: r, common: server{log: log, queues: door.QueuesOf(r)}})
}

type reservationsServer struct {
	drosselv1.UnimplementedReservationsServer
	of     door.Reservations
	common server
}

// Reserve serves the call of that name.
func (s *reservationsServer) Reserve(ctx context.Context, in *drosselv1.ReserveRequest) (*drosselv1.Reservation, error) {
	req, err := reserveRequest(in)
	if err != nil {
		return nil, s.common.status(ctx, err)
	}
	if in.GetDeferWaits() {
		if later := s.common.deferWait(&req.Request); later != nil {
			return &drosselv1.Reservation{Deferred: later}, nil
		}
	}
	r, err := s.of.Reserve(ctx, req)
	return answered(ctx, s, r, err, reservation)
}

// Begin serves the call of that name.
func (s *reservationsServer) Begin(ctx context.Context, in *drosselv1.BeginRequest) (*drosselv1.Reservation, error) {
	if in.GetEstablished() {
		ctx = policy.AsEstablished(ctx)
	}
	r, err := s.of.Begin(ctx, in.GetId())
	return answered(ctx, s, r, err, reservation)
}

// Extend serves the call of that name.
func (s *reservationsServer) Extend(ctx context.Context, in *drosselv1.ExtendRequest) (*drosselv1.Reservation, error) {
	r, err := s.of.Extend(ctx, in.GetId(), in.GetCosts())
	return answered(ctx, s, r, err, reservation)
}

// Settle serves the call of that name.
func (s *reservationsServer) Settle(ctx context.Context, in *drosselv1.SettleRequest) (*drosselv1.Settlement, error) {
	if in.GetEstimated() {
		ctx = policy.AsEstimate(ctx)
	}
	ctx = withOutcome(ctx, in.GetFailed(), in.GetAbandoned())
	if as := in.GetServed(); as != nil {
		ctx = policy.WithServed(ctx, policy.Served{
			Model: as.Model, ServiceTier: as.ServiceTier, CacheRead: as.CacheRead, CacheWrite: as.CacheWrite,
			CacheWrite1h: as.CacheWrite_1H, PromptTokens: as.PromptTokens,
		})
	}
	r, err := s.of.Settle(ctx, in.GetId(), in.GetUsed())
	return answered(ctx, s, r, err, func(r policy.Settlement) *drosselv1.Settlement {
		return &drosselv1.Settlement{Used: r.Used, Estimated: r.Estimated, Repeated: r.Repeated}
	})
}

// Cancel serves the call of that name.
func (s *reservationsServer) Cancel(ctx context.Context, in *drosselv1.CancelRequest) (*drosselv1.CancelResponse, error) {
	ctx = withOutcome(ctx, in.GetFailed(), in.GetAbandoned())
	err := s.of.Cancel(ctx, in.GetId())
	return answered(ctx, s, struct{}{}, err, func(struct{}) *drosselv1.CancelResponse { return new(drosselv1.CancelResponse) })
}

// withOutcome returns a context that says how the call of the backend has ended.
func withOutcome(ctx context.Context, failed, abandoned bool) context.Context {
	switch {
	case abandoned:
		return policy.WithAbandonment(ctx)
	case failed:
		return policy.WithFailure(ctx)
	}
	return ctx
}

// answered returns an answer as its message, or the RPC error of its error.
func answered[T, M any](ctx context.Context, s *reservationsServer, answer T, err error, message func(T) *M) (*M, error) {
	if err != nil {
		return nil, s.common.status(ctx, err)
	}
	return message(answer), nil
}

// reserveRequest returns the request that a message asks for. The error wraps policy.ErrInvalid.
func reserveRequest(in *drosselv1.ReserveRequest) (policy.ReserveRequest, error) {
	req, err := request(in.GetRequest())
	if err != nil {
		return policy.ReserveRequest{}, err
	}
	if err := door.Reservable(&req); err != nil {
		return policy.ReserveRequest{}, fmt.Errorf("%w: %w", policy.ErrInvalid, err)
	}
	if life := in.GetLife(); life != nil {
		if err := life.CheckValid(); err != nil {
			return policy.ReserveRequest{}, fmt.Errorf("%w: life: %w", policy.ErrInvalid, err)
		}
	}
	return policy.ReserveRequest{
		Request: req, Begin: in.GetBegin(), Life: in.GetLife().AsDuration(), Known: in.GetKnown(),
		ReportLimits: in.GetReportLimits(),
	}, nil
}

// reservation returns the message of a reservation.
func reservation(r policy.Reservation) *drosselv1.Reservation {
	out := &drosselv1.Reservation{Decision: decision(r.Decision), Id: r.ID, Costs: r.Costs}
	for _, d := range r.Limits {
		out.Limits = append(out.Limits, decision(d))
	}
	if r.Life != 0 {
		out.Life = durationpb.New(r.Life)
	}
	return out
}

package server

import (
	"context"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/callers"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
)

// limiter returns the node as the named API sees it: behind tracing, access control, metrics,
// fair shares and load shedding, in that order. It returns nil if the API is disabled.
func (ls *listeners) limiter(name string, n *node.Node) door.Limiter {
	if c := ls.counts[name]; c != nil {
		fair := ls.shares.limiter(ls.shedding(name).Limiter(n))
		return wrappedLimiter{ls.traces.Limiter(name, access.Limiter(c.Of(fair), n)), wrapped{n}}
	}
	return nil
}

// reservations is like limiter, for reservations. rates enforces the rate limits of access tokens.
func (ls *listeners) reservations(name string, r door.Reservations, rates door.Limiter) door.Reservations {
	if c := ls.counts[name]; c != nil {
		fair := &fairReservations{ls.shedding(name).Reservations(r), ls.shares.checks, &ls.shares.waiting}
		return ls.traces.Reservations(name, access.Reservations(c.OfReservations(fair), rates))
	}
	return nil
}

// A wrappedLimiter is a node behind wrappers. Listeners find the node's policies through Unwrap.
type wrappedLimiter struct {
	door.Limiter
	wrapped
}

type wrappedReservations struct {
	door.Reservations
	wrapped
}

type wrapped struct{ node *node.Node }

func (w wrapped) Unwrap() any { return w.node }

// limiter wraps lim so that it rejects callers with too many checks in flight.
func (s *shares) limiter(lim door.Limiter) door.Limiter {
	return &fairLimiter{lim, s.checks, &s.waiting}
}

type fairLimiter struct {
	lim     door.Limiter
	pool    *callers.Pool
	waiting *waitingShares
}

// Check implements door.Limiter.
func (l *fairLimiter) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	if req.MaxWait > 0 && l.waiting.mayWait(req) {
		if leave := l.waiting.enter(ctx, 1); leave != nil {
			defer leave()
			return l.lim.Check(ctx, req)
		}
		req.MaxWait = 0
	}
	c, err := acquire(ctx, l.pool, 1)
	if err != nil {
		return policy.Decision{}, err
	}
	defer release(c, l.pool, 1)
	return l.lim.Check(ctx, req)
}

// CheckBatch implements door.Limiter.
func (l *fairLimiter) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	return l.all(ctx, reqs, l.lim.CheckBatch)
}

// CheckTogether implements door.Limiter.
func (l *fairLimiter) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	return l.all(ctx, reqs, l.lim.CheckTogether)
}

func (l *fairLimiter) all(
	ctx context.Context, reqs []policy.Request, check func(context.Context, []policy.Request) []policy.Result,
) []policy.Result {
	n := int64(len(reqs))
	if slices.ContainsFunc(reqs, l.waiting.mayWait) {
		if leave := l.waiting.enter(ctx, n); leave != nil {
			defer leave()
			return check(ctx, reqs)
		}
		reqs = withoutWaiting(reqs)
	}
	c, err := acquire(ctx, l.pool, n)
	if err != nil {
		return slices.Repeat([]policy.Result{{Err: err}}, len(reqs))
	}
	defer release(c, l.pool, n)
	return check(ctx, reqs)
}

// withoutWaiting returns a copy of reqs in which no request waits.
func withoutWaiting(reqs []policy.Request) []policy.Request {
	reqs = slices.Clone(reqs)
	for i := range reqs {
		reqs[i].MaxWait = 0
	}
	return reqs
}

// fairReservations rejects callers with too many checks in flight. Each call counts as one check.
type fairReservations struct {
	of      door.Reservations
	pool    *callers.Pool
	waiting *waitingShares
}

// withSlot runs call as one of the caller's concurrent checks, or fails if they have too many.
func withSlot[T any](ctx context.Context, pool *callers.Pool, call func() (T, error)) (result T, err error) {
	c, err := acquire(ctx, pool, 1)
	if err != nil {
		return result, err
	}
	defer release(c, pool, 1)
	return call()
}

// Reserve implements door.Reservations.
func (s *fairReservations) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	if r.MaxWait > 0 && s.waiting.mayWait(r.Request) {
		if leave := s.waiting.enter(ctx, 1); leave != nil {
			defer leave()
			return s.of.Reserve(ctx, r)
		}
		r.MaxWait = 0
	}
	return withSlot(ctx, s.pool, func() (policy.Reservation, error) { return s.of.Reserve(ctx, r) })
}

// Begin implements door.Reservations.
func (s *fairReservations) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	return withSlot(ctx, s.pool, func() (policy.Reservation, error) { return s.of.Begin(ctx, id) })
}

// Extend implements door.Reservations.
func (s *fairReservations) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	return withSlot(ctx, s.pool, func() (policy.Reservation, error) { return s.of.Extend(ctx, id, to) })
}

// Settle implements door.Reservations.
func (s *fairReservations) Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	return withSlot(ctx, s.pool, func() (policy.Settlement, error) { return s.of.Settle(ctx, id, used) })
}

// Cancel implements door.Reservations.
func (s *fairReservations) Cancel(ctx context.Context, id string) error {
	_, err := withSlot(ctx, s.pool, func() (struct{}, error) { return struct{}{}, s.of.Cancel(ctx, id) })
	return err
}

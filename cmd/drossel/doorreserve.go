package main

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/callers"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
)

// reserving is what makes reservations for callers of a node: the node itself, from when it has the methods of door.Reservations.
func reserving(n *node.Node) door.Reservations {
	r, _ := any(n).(door.Reservations)
	return r
}

// reservations returns r as it is asked through a door, with all that goes for checks there; nil if that is not open, or r is nil. by counts the calls
// of tokens that have a rate.
func (d *doors) reservations(name string, r door.Reservations, by door.Limiter) door.Reservations {
	if c := d.counts[name]; c != nil && r != nil {
		return d.traces.Reservations(name, access.Reservations(c.OfReservations(&sharedReservations{r, d.shares.checks, &d.shares.room}), by))
	}
	return nil
}

// sharedReservations are for callers who do not wait for too many checks already. A call about a reservation counts as one.
type sharedReservations struct {
	of   door.Reservations
	pool *callers.Pool
	room *waitingRoom
}

// sharing makes a call that its caller waits for, unless he waits for too many.
func sharing[T any](ctx context.Context, pool *callers.Pool, call func() (T, error)) (answer T, err error) {
	c, busy, err := callerOf(ctx)
	switch {
	case err != nil:
		return answer, err
	case c == nil:
		return call()
	case !pool.Take(&c.Checks, 1):
		return answer, busy
	}
	defer pool.Give(&c.Checks, 1)
	return call()
}

// Reserve implements door.Reservations.
func (s *sharedReservations) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	if r.MaxWait > 0 && s.room.mayWait(r.Request) {
		if leave := s.room.enter(ctx, 1); leave != nil {
			defer leave()
			return s.of.Reserve(ctx, r)
		}
		r.MaxWait = 0
	}
	return sharing(ctx, s.pool, func() (policy.Reservation, error) { return s.of.Reserve(ctx, r) })
}

// Begin implements door.Reservations.
func (s *sharedReservations) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	return sharing(ctx, s.pool, func() (policy.Reservation, error) { return s.of.Begin(ctx, id) })
}

// Extend implements door.Reservations.
func (s *sharedReservations) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	return sharing(ctx, s.pool, func() (policy.Reservation, error) { return s.of.Extend(ctx, id, to) })
}

// Settle implements door.Reservations.
func (s *sharedReservations) Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	return sharing(ctx, s.pool, func() (policy.Settlement, error) { return s.of.Settle(ctx, id, used) })
}

// Cancel implements door.Reservations.
func (s *sharedReservations) Cancel(ctx context.Context, id string) error {
	_, err := sharing(ctx, s.pool, func() (struct{}, error) { return struct{}{}, s.of.Cancel(ctx, id) })
	return err
}

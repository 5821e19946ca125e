package door

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Reservations is the reservation API of a node. See policy.ReserveRequest for the concept. A
// denial is a Reservation that is not Allowed, never an error. An error that wraps neither a
// sentinel of package policy nor a context error is treated as an internal error. Every call is
// idempotent and may be retried at any node. All methods must be safe for concurrent use.
type Reservations interface {
	// Reserve holds tokens for a request whose cost is not known yet.
	Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error)
	// Begin reports that the request is being sent to its backend. If the result is not allowed,
	// the request must not be sent.
	Begin(ctx context.Context, id string) (policy.Reservation, error)
	// Extend raises the reserved amounts to the given totals, by unit.
	Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error)
	// Settle ends the reservation and charges the actual usage, by unit. A missing unit keeps its
	// estimate.
	Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error)
	// Cancel ends the reservation and refunds all its tokens.
	Cancel(ctx context.Context, id string) error
}

// Reservable returns an error if req sets fields that are valid only for a check.
func Reservable(req *policy.Request) error {
	switch {
	case req.CheckOnly:
		return errors.New("a reservation must consume tokens: omit check_only and a cost of 0, or send a check")
	case req.Refund || req.Ago != 0:
		return errors.New("refund and ago are only for checks: to refund a reservation, cancel it")
	}
	return nil
}

// CallStats counts one kind of call on existing reservations.
type CallStats struct {
	// Done counts successful calls, Denied those refused for lack of tokens, and Failed those that
	// returned an error.
	Done, Denied, Failed uint64
}

type callCounts struct{ done, denied, failed atomic.Uint64 }

func (c *callCounts) stats() CallStats {
	return CallStats{c.done.Load(), c.denied.Load(), c.failed.Load()}
}

func (c *callCounts) add(allowed bool, err error) {
	switch {
	case err != nil:
		c.failed.Add(1)
	case allowed:
		c.done.Add(1)
	default:
		c.denied.Add(1)
	}
}

// OfReservations wraps r so that c counts and times its calls. Reserve counts as a check.
func (c *Counts) OfReservations(r Reservations) Reservations { return countedReservations{r, c} }

type countedReservations struct {
	r      Reservations
	counts *Counts
}

func (c countedReservations) Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	start := uptime()
	r, err := c.r.Reserve(ctx, req)
	c.counts.add(&r.Decision, err)
	c.counts.observeCheck(ctx, start, r.Waited, err != nil && req.MaxWait > 0)
	return r, err
}

func (c countedReservations) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	defer c.counts.observe(ctx, uptime())
	r, err := c.r.Begin(ctx, id)
	c.counts.begin.add(r.Allowed, err)
	return r, err
}

func (c countedReservations) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	defer c.counts.observe(ctx, uptime())
	r, err := c.r.Extend(ctx, id, to)
	c.counts.extend.add(r.Allowed, err)
	return r, err
}

func (c countedReservations) Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	defer c.counts.observe(ctx, uptime())
	s, err := c.r.Settle(ctx, id, used)
	c.counts.settle.add(true, err)
	return s, err
}

func (c countedReservations) Cancel(ctx context.Context, id string) error {
	defer c.counts.observe(ctx, uptime())
	err := c.r.Cancel(ctx, id)
	c.counts.cancel.add(true, err)
	return err
}

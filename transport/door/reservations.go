package door

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Reservations makes reservations, as a node does: policy.ReserveRequest says what they are. The errors wrap sentinels of package policy or of the
// context; any other is taken for a fault of the server. A call that is refused is a Reservation that is not Allowed, and no error. Every call may be
// repeated, at any node. All methods are called from many goroutines at once.
type Reservations interface {
	// Reserve holds tokens for a request whose cost is not known yet.
	Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error)
	// Begin says that the request is sent to its backend now. If it is not allowed, the request must not be sent.
	Begin(ctx context.Context, id string) (policy.Reservation, error)
	// Extend reserves more. The costs are totals by unit.
	Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error)
	// Settle books what was used, by unit, for good. A unit that is missing keeps its estimate.
	Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error)
	// Cancel gives everything back, for good.
	Cancel(ctx context.Context, id string) error
}

// Reservable returns an error if a request says what only a check can.
func Reservable(req *policy.Request) error {
	switch {
	case req.CheckOnly:
		return errors.New("a reservation can't only look: leave out check_only, or a cost of 0, or ask for a check")
	case req.Refund || req.Ago != 0:
		return errors.New("refund and ago are for checks: to give back a reservation, cancel it")
	}
	return nil
}

// CallStats are the calls of one kind about reservations that there are.
type CallStats struct {
	// Done were answered, Denied refused for want of tokens, and Failed had an error.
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

// OfReservations returns r, with all that is asked of it counted and timed here. Reserve counts as a check.
func (c *Counts) OfReservations(r Reservations) Reservations { return countedReservations{r, c} }

type countedReservations struct {
	r      Reservations
	counts *Counts
}

func (c countedReservations) Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	began := uptime()
	r, err := c.r.Reserve(ctx, req)
	c.counts.add(&r.Decision, err)
	c.counts.observeCheck(ctx, began, r.Waited, err != nil && req.MaxWait > 0)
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

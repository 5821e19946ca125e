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

// addUpdate counts a call on an existing reservation. results is empty if it was refused.
func (c *Counts) addUpdate(call Call, results []policy.Result) {
	counts := &c.cancel
	switch call {
	case Begin:
		counts = &c.begin
	case Extend:
		counts = &c.extend
	case Settle:
		counts = &c.settle
	}
	switch {
	case len(results) == 0 || results[0].Err != nil:
		counts.failed.Add(1)
	case results[0].Decision.Allowed || call == Settle || call == Cancel:
		counts.done.Add(1)
	default:
		counts.denied.Add(1)
	}
}

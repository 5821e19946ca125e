package llm

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Limiter reserves tokens for calls and settles their usage. Nodes and their clients implement
// it. It must be safe for concurrent use. If it has the method Policies() *policy.Set, as a node does,
// denials name the attributes by which their limit is counted.
type Limiter interface {
	// Reserve reserves tokens for a call whose cost is not known yet. The Costs of the result list
	// every unit that some limit counts, even if none of it was reserved.
	Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error)
	// Begin reports that the call is about to be sent. If the result is not Allowed, the call must
	// not be sent.
	Begin(ctx context.Context, id string) (policy.Reservation, error)
	// Extend raises the reservation of a running call to the given amounts, by unit. If it is
	// denied, the response continues and is charged in full at the end.
	Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error)
	// Settle reports what a call has used, by unit. A missing unit is charged as reserved.
	Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error)
	// Cancel refunds the whole reservation.
	Cancel(ctx context.Context, id string) error
}

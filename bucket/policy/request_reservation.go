package policy

import "time"

// The cost of an expensive request is known only when it ends, so tokens are reserved first and the
// actual usage is settled afterwards. A reservation has three states:
//   - Held, until the request is sent to its backend. If it expires now, its tokens are refunded.
//   - Begun. If it expires now, the estimate is charged.
//   - Settled, which is final.

// A ReserveRequest reserves tokens for a request whose cost is not yet known.
type ReserveRequest struct {
	// Request describes the request. Its Costs are upper bounds on the amount to reserve of each
	// unit. For other units, the typical cost of such requests is reserved. CheckOnly, Refund and
	// Ago are not allowed.
	Request
	// Begin declares that the request is sent to its backend at once, which saves a call to Begin.
	Begin bool
	// Life is how long the tokens are held if the request never begins, and how long its
	// concurrency slot lasts if it is never settled. The default is 30 s, and the maximum is an
	// hour.
	Life time.Duration
	// Known are costs that are known in advance, by unit, such as the tokens of a prompt. They are reserved
	// in full, and denied with Never if they can never fit. A unit that Costs has as well is estimated
	// between the two.
	Known map[string]int64
	// Attempt declares that the request is cancelled unless it fails, as a login is. Its denial then
	// starts no ban (Policy.BlockFor) while the key has open reservations.
	Attempt bool
	// ReportLimits asks for Reservation.Limits. If another node owns a key, that takes one more round trip.
	ReportLimits bool
	// Cacheable declares that InputTokens is a prompt that the provider may have cached. Limits in money then
	// reserve it at the share of cache reads in the recent settlements of the same customer and model.
	Cacheable bool
}

// A Reservation is the answer to a ReserveRequest. If it is not Allowed, nothing is reserved and
// the request must not be sent.
type Reservation struct {
	Decision
	// ID identifies the reservation on every node. It is an opaque string of letters, digits, "-"
	// and "_".
	ID string
	// Costs has the reserved tokens, by unit.
	Costs map[string]int64
	// Life is how long the reservation is held, measured from the time of the request.
	Life time.Duration
	// Lost is closed when the request must stop because it has lost its concurrency slot: Life has
	// passed, or the node cannot renew the slot of a limit that fails closed.
	// It is nil if no concurrency limit applies, and for
	// remote callers, who must rely on Life.
	Lost <-chan struct{}
	// Limits has the state of each rate limit and quota that an admitted reservation was charged
	// to, if ReportLimits is set. It has only one limit for a key that a lease or Redis decided,
	// and omits limits whose owner did not answer in time.
	Limits []Decision
	// HoldsSlot reports that the request occupies a slot of an enforced concurrency limit or a protected
	// backend until it is settled. Only Reserve sets it.
	HoldsSlot bool
	// CachedPercent is the share of a Cacheable prompt that was assumed to be cached. Only Reserve sets it.
	CachedPercent uint8
}

// A Settlement is the result of settling a reservation.
type Settlement struct {
	// Used has the charged tokens by unit. It is the map that the caller passed.
	Used map[string]int64
	// Estimated reports that the caller omitted the usage of some unit, so its estimate was
	// charged.
	Estimated bool
	// Repeated reports that the reservation was already settled, so nothing changed. Used is then
	// empty.
	Repeated bool
}

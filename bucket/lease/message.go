package lease

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// ID identifies a lease. The owner chooses it from its own epoch, and never reuses it. The zero ID
// means no lease.
type ID struct{ Epoch, Number uint64 }

// Number identifies a request. The holder chooses it, in increasing order.
type Number struct {
	// Incarnation increases with each restart of the holder.
	Incarnation uint64
	// Seq increases with each request of an incarnation, across all its groups. It starts at 1.
	Seq uint64
}

func (n Number) before(m Number) bool {
	return n.Incarnation < m.Incarnation || n.Incarnation == m.Incarnation && n.Seq < m.Seq
}

// Demand is the load on a requester, including denied checks. It is used only for sizing, so it may
// be floating point.
type Demand struct {
	Tokens float64 // per second
	Checks float64 // per second
}

// A Request is a holder's message to the owner of a group. It reports spending, and either asks for
// more tokens or returns the lease.
type Request struct {
	Number Number
	// Lease is the holder's current lease. The zero ID asks for a new one.
	Lease ID
	// Spent is the cumulative spending from the lease. A check with per-limit costs counts as its
	// largest cost.
	Spent int64
	// Under is, for each limit, how much less than Spent was spent of it. It is nil if no costs
	// differed.
	Under []int64
	// Left is the holder's balance. With Close, these tokens are returned.
	Left int64
	// Close ends the lease. The owner does not answer.
	Close bool
	// Demand is the holder's current demand.
	Demand Demand
}

// An Answer is the owner's reply to a Request.
type Answer struct {
	// Number is the number of the request.
	Number Number
	// Lease is the lease that Tokens were added to, or zero if the holder has none.
	Lease ID
	// Tokens is the grant, which adds to the holder's balance.
	Tokens int64
	// TTL is the lifetime of the lease, counted from when the request was first sent.
	TTL time.Duration
	// Next, if not 0, means that the holder has received its share and gets no more tokens for this
	// long after receipt.
	Next time.Duration
	// Deny is a deny lease, if the bucket is empty.
	Deny Deny
	// Recall asks the holder to return the lease, because a check needs more tokens than the bucket
	// has without it.
	Recall bool
	// Level is the state of the bucket, from which the holder estimates the numbers in its
	// decisions.
	Level Level
}

// Deny is a deny lease: its receiver may deny checks of Cost or more locally for the duration For,
// counted from receipt. The zero Deny denies nothing.
type Deny struct {
	For  time.Duration // at most DenyMax
	Cost int64
}

// Level describes one limit of a group at the time of the owner's answer.
type Level struct {
	Which      uint8 // index of the limit
	Remaining  int64
	ResetAfter time.Duration
}

// state reconstructs the token bucket from a level received at now. It loses less than one
// nanosecond of refill.
func (v Level) state(l *bucket.Limit, now bucket.Instant) bucket.State {
	return bucket.StateFrom(l, bucket.Decision{Remaining: v.Remaining, ResetAfter: v.ResetAfter}, now)
}

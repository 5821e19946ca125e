package lending

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Lender leases tokens to clients. Its methods must be safe for concurrent use.
type Lender interface {
	// Name returns the node's name, as it appears in decisions.
	Name() string
	// Lend returns one grant for each request, in the same order. caller is an opaque identity that
	// distinguishes callers, and is never displayed.
	Lend(ctx context.Context, caller string, reqs []Request) []Grant
}

// A Request is a client's lease request for a check that it makes often.
type Request struct {
	// Check is the check that the lease is for. Its Cost is used only with a Turn.
	Check policy.Request
	// Holder is a random ID of the client's lease entry for this check.
	Holder uint64
	// Terms is the ID of the Terms that the client uses. 0 requests the terms.
	Terms uint64
	// Lease requests or returns tokens. If it is nil, the request only revalidates the terms.
	Lease *lease.Request
	// Decided reports the client's local decisions since its last request.
	Decided Decided
	// Turn, if set, asks the key's owner to decide the check now. Lease must then be nil.
	Turn *Turn
}

// A Turn accompanies a check that the client cannot decide locally.
type Turn struct {
	Demand lease.Demand
	// Home is the node that the client would use if the owner redirected it, or "" if there is
	// none.
	Home string
}

// NextTurn is the owner's response to a Turn.
type NextTurn struct {
	// Decision is the decision of the check.
	Decision policy.Decision
	// Deny is a deny lease: it tells the client which checks to deny locally.
	Deny lease.Deny
	// Away is how long the client should send the check to its Home instead of the owner.
	Away time.Duration
}

// Decided counts a client's local decisions, for metrics and for explaining denials. No limit
// depends on it.
type Decided struct {
	Allowed, Denied uint32
	// Tokens is the total cost of the allowed checks.
	Tokens int64
	// Last is the most recent denial, Which is the index of its limit, and Cost is the cost of its
	// check.
	Last  bucket.Decision
	Which int
	Cost  int64
}

// A Grant is the response to a Request. The zero Grant is a refusal: the client must return its
// lease and forward every check.
type Grant struct {
	// Confirmed reports that the client may decide the check with its terms.
	Confirmed bool
	// Terms is set if the request asked for the terms.
	Terms *Terms
	// Lease is the response of the key's owner. If it is nil, the client retries its request.
	Lease *lease.Answer
	// Owner names the node that owns the key, if one is known.
	Owner string
	// Denial is the ID for the client's next denials, if it has reported some.
	Denial policy.DenialID
	// Turn is set only if the node decided the check of a Request with a Turn.
	Turn *NextTurn
}

// Terms are what a client needs to decide a check as a node would.
type Terms struct {
	// ID is never 0. It changes whenever the check's bucket or limits change.
	ID uint64
	lease.Terms
	Limits []bucket.Limit
	// Decisions holds, for each limit, the fields that all its decisions share: Policy, LimitName,
	// Unit, Limit and Window.
	Decisions []policy.Decision
}

// Covers reports whether req is eligible for a lease, which requires a plain check that only
// consumes a number of requests.
func Covers(req *policy.Request) bool {
	return req.Limit == nil && req.Costs == nil && req.ID == "" && !req.CheckOnly && !req.Refund && req.Ago == 0 &&
		0 <= req.Cost && req.Cost <= bucket.MaxTokens
}

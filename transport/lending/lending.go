package lending

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// Lender lends tokens to clients. Its methods are called from many goroutines at once.
type Lender interface {
	// Name is the name by which decisions know the node.
	Name() string
	// Lend returns one grant for each request, in the same order. caller tells callers apart, and is never shown.
	Lend(ctx context.Context, caller string, reqs []Request) []Grant
}

// Request is what a client says about a check that it makes often.
type Request struct {
	// Check is that check. Its Cost counts only with a Turn.
	Check policy.Request
	// Holder is a random number that names the client's purse for this check.
	Holder uint64
	// Terms is the Terms.ID that the client goes by. 0 asks for the terms.
	Terms uint64
	// Lease asks for tokens or returns them. If it is nil, the client only has its terms confirmed.
	Lease *lease.Request
	// Decided is what the client has decided since its last request.
	Decided Decided
	// Turn, if set, asks the owner of the key to decide the check now. Lease is nil then.
	Turn *Turn
}

// Turn is what a client says with a check that it cannot decide itself.
type Turn struct {
	Demand lease.Demand
	// Home names the node that the client would ask if the owner sent it away; "" if there is none.
	Home string
}

// NextTurn is what the owner answers to a Turn.
type NextTurn struct {
	// Decision is that of the check.
	Decision policy.Decision
	// Deny says which checks the client is to deny itself.
	Deny lease.Deny
	// Away is for how long it is to ask its Home.
	Away time.Duration
}

// Decided counts checks that a client has decided, for metrics and for the reasons of denials. No limit depends on it.
type Decided struct {
	Allowed, Denied uint32
	// Tokens is the cost of the allowed checks.
	Tokens int64
	// Last is the last denial, Which its limit, and Cost that of its check.
	Last  bucket.Decision
	Which int
	Cost  int64
}

// Grant answers a Request. The zero Grant refuses: the client has to return its lease, and ask for each check.
type Grant struct {
	// Confirmed says that the client may decide the check by its terms.
	Confirmed bool
	// Terms are set if they were asked for.
	Terms *Terms
	// Lease is the answer of the key's owner. It is nil if there is none, and the client then repeats its request.
	Lease *lease.Answer
	// Owner names the node that owns the key, if one is known.
	Owner string
	// Denial is the ID for the client's next denials, if it has reported some.
	Denial policy.DenialID
	// Turn is nil unless the node has decided the check of a Request with a Turn.
	Turn *NextTurn
}

// Terms are what a client needs to decide a check as a node would.
type Terms struct {
	// ID is never 0. It changes with the bucket of the check, and with its limits.
	ID uint64
	lease.Terms
	Limits []bucket.Limit
	// Decisions has for each limit what all its decisions share: Policy, LimitName, Unit, Limit and Window.
	Decisions []policy.Decision
}

// Covers says whether a lease can decide checks of this kind at all: those that just take a number of requests.
func Covers(req *policy.Request) bool {
	return req.Limit == nil && req.Costs == nil && req.ID == "" && !req.CheckOnly && !req.Refund && req.Ago == 0 &&
		0 <= req.Cost && req.Cost <= bucket.MaxTokens
}

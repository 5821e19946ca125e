package policy

import (
	"context"
	"math"
	"math/bits"
	"time"
)

// A Decision is the answer to a Request: the verdict, the state of the limit that determined it,
// and who decided.
type Decision struct {
	// Allowed reports whether the request may proceed. A denied request consumes nothing.
	Allowed bool
	// Degraded reports that a fallback decided, because the owner or Redis was unreachable. It is
	// also set if there was no memory to record an admitted request's ID, so that a retry is
	// charged again.
	Degraded bool
	// Overage reports that the request was admitted from a quota's overage.
	Overage bool
	// ShadowDenied reports that a limit in shadow mode would have denied the request.
	ShadowDenied bool
	// Never reports that waiting cannot help: the cost exceeds the burst, or the bucket does not
	// refill.
	Never bool
	// Refills reports that the limit regains its tokens one by one, Limit of them per Window, as a
	// token bucket and a pacer do. See MoreAfter.
	Refills bool `json:",omitzero"`
	// DecidedBy identifies what made the decision.
	DecidedBy DecidedBy
	// Refusal is the reason if a queue, backend protection or a breaker denied the request.
	Refusal Refusal `json:",omitzero"`
	// Denial is the ID under which a node can explain the denial later. It is zero if the request
	// was allowed, or if the node does not record denials.
	Denial DenialID `json:",omitzero"`
	// Policy and LimitName identify the limit that the following fields describe: the one that
	// denied, or else the one closest to denying.
	Policy, LimitName string
	// Unit is the unit that the limit counts, such as Requests. It is "" if no limit applied.
	Unit string
	// Limit is the capacity in tokens: the burst, or a quota including its overage. For a pacer it
	// is the number of requests of cost 1 that may proceed or wait.
	Limit int64
	// Remaining is the number of whole tokens left. Its accuracy depends on DecidedBy:
	//   - Lease, DenyLease: an estimate from the owner's last report, the refill since, and this
	//     node's leased tokens.
	//   - Sample: the value from the last decided check.
	//   - Timeout: 0 if denied, or else the full burst, because nothing was consumed.
	Remaining int64
	// Window is the length of the limit's window, counting a month as 31 days and a year as 366.
	// For a token bucket it is the time to refill from empty, rounded up, or 0 if it does not
	// refill.
	Window time.Duration
	// RetryAfter is the time until the same request would be admitted if nothing else is consumed,
	// or 0 if Never is set. For a leased key it is only a hint. If the request is allowed, it is
	// the delay before the request may proceed, which is 0 except for pacers.
	RetryAfter time.Duration
	// ResetAfter is the time until the limit is full again if nothing else is consumed.
	ResetAfter time.Duration
	// Waited is how long the request was queued before this decision.
	Waited time.Duration `json:",omitzero"`
	// Node is the stable ID of the node that decided. If DecidedBy is Sample, it is the node of the
	// last decided check.
	Node string
	// User has the user, tenant and tier of the API key that was verified, or is nil. Its tier follows
	// the customer's record. It is shared and must not be modified.
	User *APIKey `json:"-"`
	// Windows has the decision of each window, shortest first, if the request has Longer. It is nil after
	// CheckTogether or a client's fallback. It is a pointer so that decisions stay comparable.
	Windows *[]Decision `json:"-"`
}

// An Identity is the owner of a verified API key.
type Identity struct{ User, Tenant, Tier string }

// Wait returns how long a pacer requires an admitted request to wait before it proceeds, or 0.
func (d *Decision) Wait() time.Duration {
	if !d.Allowed {
		return 0
	}
	return d.RetryAfter
}

// MoreAfter returns the time until Remaining rises if nothing is consumed, or 0 if it never does.
// For a limit that Refills, that is the arrival of the next token. For others it is ResetAfter,
// which is an upper bound for a sliding window.
func (d *Decision) MoreAfter() time.Duration {
	later := d.Limit - d.Remaining - 1 // tokens that arrive after the next one
	if !d.Refills || later <= 0 || d.Remaining < 0 || d.Window <= 0 || d.Window == math.MaxInt64 {
		return d.ResetAfter
	}
	hi, lo := bits.Mul64(uint64(later), uint64(d.Window))
	rest, _ := bits.Div64(hi, lo, uint64(d.Limit)) // later < Limit, so the quotient fits
	if next := d.ResetAfter - time.Duration(rest); next >= 0 && d.ResetAfter > 0 {
		return max(1, next)
	}
	// The numbers of a lease are estimates, and may not add up. A token takes at most this long.
	return min(d.ResetAfter, max(1, d.Window/time.Duration(d.Limit)))
}

// A Result is the outcome of one request in a batch: a decision or an error.
type Result struct {
	Decision Decision
	Err      error
}

// DecidedBy identifies what made a decision. The values are part of the wire format.
type DecidedBy uint8

const (
	Unknown       DecidedBy = iota // the zero Decision
	Owner                          // the key's owner
	Lease                          // the receiving node, with leased tokens
	DenyLease                      // the receiving node, because the owner declared the bucket empty for a while
	Redis                          // Redis, for a strict limit
	Local                          // the fallback to this node's local share
	Timeout                        // a fallback that fails open or closed
	Exempt                         // an exemption, or an unlimited policy
	NoPolicy                       // no policy matched
	Shadow                         // a limit in shadow mode, which never denies
	Sample                         // the key's most recent verdict, for a sampled policy
	MissingKey                     // a policy that denies requests with an incomplete key
	InvalidAPIKey                  // an invalid or missing API key
	Breaker                        // a policy's circuit breaker, opened manually
	Suspended                      // the record of a suspended customer
)

var decidedByNames = [...]string{
	"unknown", "owner", "lease", "deny_lease", "redis", "local", "timeout", "exempt", "no_policy", "shadow",
	"sample", "missing_key", "invalid_api_key", "breaker", "suspended",
}

// String returns the name used in JSON. Metrics use different names: see node/metrics.
func (d DecidedBy) String() string {
	if int(d) < len(decidedByNames) {
		return decidedByNames[d]
	}
	return decidedByNames[Unknown]
}

// maxTurnMargin bounds the time that is kept between a pacer's turn and the caller's deadline.
const maxTurnMargin = 50 * time.Millisecond

// DenyIfLate turns an admission into a denial with WaitTooLong if a pacer's turn would come too late
// for the deadline of ctx, and reports whether it did. A turn is too late in the last tenth of the
// remaining time, or the last 50 ms if that is less, because the request needs time to be served.
//
// It is for callers that sleep for Wait themselves. They should then refund the check or cancel the
// reservation, so that another request gets the turn. now is time.Now, and is called only if there is a wait.
func (d *Decision) DenyIfLate(ctx context.Context, now func() time.Time) bool {
	if d.Wait() <= 0 {
		return false
	}
	deadline, ok := ctx.Deadline()
	if left := deadline.Sub(now()); !ok || d.Wait() <= left-min(left/10, maxTurnMargin) {
		return false
	}
	d.Allowed = false
	d.Refusal = WaitTooLong
	d.Remaining = 0
	return true
}

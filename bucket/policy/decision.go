package policy

import (
	"math"
	"math/bits"
	"time"
)

// Decision is the whole answer to a Request: what the limits said, which of them spoke, and who decided.
type Decision struct {
	// Allowed says whether the request may go on. A denial took nothing.
	Allowed bool
	// Degraded says that a failure rule decided, because whoever should have decided could not be asked. It is also set
	// if there was no memory for the ID of an admitted request, so that a repetition is charged again.
	Degraded bool
	// Overage says that a quota admitted the request beyond its amount, as its overage allows.
	Overage bool
	// ShadowDenied says that a limit in shadow mode would have denied.
	ShadowDenied bool
	// Never says that no wait can help: the cost is above the burst, or the bucket does not refill.
	Never bool
	// Refills reports that the limit regains its tokens one by one, Limit of them per Window, as a
	// token bucket and a pacer do. See MoreAfter.
	Refills bool `json:",omitzero"`
	// DecidedBy says what decided.
	DecidedBy DecidedBy
	// Refusal says why a queue, a protected backend or a breaker has denied the request.
	Refusal Refusal `json:",omitzero"`
	// Denial is the ID by which a node explains a denial later. It is zero if the request was allowed, or if the node keeps no denials.
	Denial DenialID `json:",omitzero"`
	// Policy and LimitName name the limit whose numbers follow: the one that denied, else the one nearest to denying.
	Policy, LimitName string
	// Unit is what that limit counts: Requests, or another unit of the policy; "" if no limit spoke.
	Unit string
	// Limit is what that limit admits at one instant when nothing was taken, in tokens: its burst; of a quota, with its overage; of
	// a pacer, how many requests of cost 1 may go or wait.
	Limit int64
	// Remaining is what is left of it, in whole tokens. If DecidedBy is Lease or DenyLease the numbers are an estimate:
	// the owner's last word, what has arrived since, and what is left at this node; if Sample, those of a moment ago; if
	// Timeout, 0 if denied, else the whole burst, for nobody took anything.
	Remaining int64
	// Window is the length of its window, of a month 31 days and of a year 366. Of a token bucket it is the time in which an empty
	// one becomes full, rounded up; 0 if it does not refill.
	Window time.Duration
	// RetryAfter is how long until the same request fits if nobody else takes; 0 if Never. Of a leased key it is when to ask again,
	// and no promise. If allowed, it is how long the request has to wait before it goes: 0 but for pacers.
	RetryAfter time.Duration
	// ResetAfter is how long until nothing counts as taken any more if nobody takes.
	ResetAfter time.Duration
	// Waited is how long the request has waited before this answer.
	Waited time.Duration `json:",omitzero"`
	// Node is the stable id of the node that decided; if DecidedBy is Sample, of the one that decided the check before.
	Node string
}

// Wait is how long an admitted request has to wait before it goes, for a limit of the policy that is a pacer; else 0.
func (d *Decision) Wait() time.Duration {
	if !d.Allowed {
		return 0
	}
	return d.RetryAfter
}

// MoreAfter returns how long until Remaining rises if nobody takes, or 0 if it never does. For a
// limit that Refills, that is the arrival of the next token. For others it is ResetAfter, which is
// an upper bound for a sliding window.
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

// Result is one answer of a batch: a decision, or the error of that item alone.
type Result struct {
	Decision Decision
	Err      error
}

// DecidedBy says what made a decision. The numbers are those of the wire.
type DecidedBy uint8

const (
	Unknown       DecidedBy = iota // nothing: the zero Decision
	Owner                          // the owner of the key
	Lease                          // tokens lent by the owner, where the check was made
	DenyLease                      // the owner's word that the bucket is empty for a while, where the check was made
	Redis                          // Redis, for a strict limit
	Local                          // this node's own share, as its failure rule says
	Timeout                        // a failure rule that needs no bucket: always allow, or always deny
	Exempt                         // a rule that exempts the request from limits, or a policy that does not limit it
	NoPolicy                       // no policy matched
	Shadow                         // a limit in shadow mode, which never denies
	Sample                         // the verdict on this key a moment ago, for a policy that decides one check in so many
	MissingKey                     // a policy that denies requests which lack a part of its key
	InvalidAPIKey                  // the API key that the request has, or lacks
	Breaker                        // the breaker of a policy, which somebody has opened
)

var decidedBy = [...]string{
	"unknown", "owner", "lease", "deny_lease", "redis", "local", "timeout", "exempt", "no_policy", "shadow",
	"sample", "missing_key", "invalid_api_key", "breaker",
}

// String returns the name used in JSON. Metrics have words of their own (node/metrics).
func (d DecidedBy) String() string {
	if int(d) < len(decidedBy) {
		return decidedBy[d]
	}
	return decidedBy[Unknown]
}

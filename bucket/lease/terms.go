package lease

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Parameters that size and pace leases. DESIGN.md describes the trade-offs.
const (
	// TTL is the lifetime of a lease. It bounds over-admission only for a paused holder, so it can
	// be long enough to ride out network trouble. Unused tokens are returned sooner, after Idle.
	TTL = 2 * time.Second
	// Burn is how long after its last grant the owner writes a lease off.
	Burn = TTL + TTL/burnSlack
	// Target is how long the tokens of one grant should last.
	Target = 200 * time.Millisecond
	// Idle is how long a holder keeps an unused lease before returning it.
	Idle = 2 * Target
	// DenyMax bounds the duration of a deny lease.
	DenyMax = time.Second
	// HeldDeny bounds the duration of a deny lease while held tokens may still be released.
	HeldDeny = 10 * time.Millisecond
	// MinChecks is the number of checks per Target from which a node gets a lease: 50 per second.
	MinChecks = 10

	minPace        = 5 * time.Millisecond  // lower bound of Terms.Pace
	minLife        = 20 * time.Millisecond // shorter leases are not granted
	leaseDivisor   = 4                     // at most a quarter of the capacity is leased
	reserveDivisor = 20                    // a twentieth of the capacity is kept for forwarded checks
	paceDivisor    = 8                     // Terms.Pace is an eighth of the time to refill the bucket
	grantHeadroom  = 1.25                  // grants exceed the measured demand by this factor
	demandHeadroom = 1.2                   // shares allow for demand to grow by this factor
	lowWater       = 3                     // renew when the balance lasts for this many round trips
)

// Terms are the lease parameters that follow from a group's limits.
type Terms struct {
	// Capacity is the smallest burst, or 0 if the limits cannot be leased.
	Capacity int64
	// Pace is the time between a holder's renewals while the bucket is nearly empty.
	Pace time.Duration
}

// TermsOf returns the terms for a non-empty list of limits.
func TermsOf(limits []bucket.Limit) Terms {
	if !bucket.Lends(limits) {
		return Terms{Pace: Target}
	}
	t := Terms{Capacity: limits[0].Burst, Pace: Target}
	for _, l := range limits {
		t.Capacity = min(t.Capacity, l.Burst)
		if l.Count != 0 { // otherwise it never refills
			t.Pace = min(t.Pace, l.Window()/paceDivisor)
		}
	}
	t.Pace = max(t.Pace, minPace)
	return t
}

// canLease reports whether the bucket is large enough to lease to a requester with the mean cost of
// d.
func (t Terms) canLease(d Demand) bool { return float64(t.Capacity) >= 4*MinChecks*d.cost() }

// Lendable returns how many tokens may be leased at a time. It is 0 for a small bucket.
func (t Terms) Lendable() int64 {
	if !t.canLease(Demand{}) {
		return 0
	}
	return t.Capacity / leaseDivisor
}

// qualifies reports whether a node with demand d gets leases.
func (t Terms) qualifies(d Demand) bool {
	return t.canLease(d) && d.Checks*Target.Seconds() >= MinChecks
}

// qualifiesAs is like qualifies, but applies the lower threshold for clients if client is set.
func (t Terms) qualifiesAs(client bool, d Demand) bool {
	return t.qualifies(d) || client && t.canLease(d) && d.Checks*Target.Seconds() >= minClientChecks
}

// isExpensive reports whether a cost is so high that leases could starve it.
func (t Terms) isExpensive(cost int64) bool { return cost > t.Capacity/reserveDivisor }

// refillRate returns a limit's rate in tokens per second, or 0 for a window. It is used only for
// sizing, so rounding is harmless.
func refillRate(l bucket.Limit) float64 {
	if l.Count == 0 || l.Algorithm != bucket.TokenBucket {
		return 0
	}
	return float64(l.Count) / l.Per.Seconds()
}

// tokensIn returns the tokens that a rate yields in d.
func tokensIn(rate float64, d time.Duration) float64 { return rate * d.Seconds() }

package lease

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Parameters that size and pace leases. Safety depends on none of them: see Ledger.
const (
	// TTL is the lifetime of a lease at its holder. A shorter one causes needless renewals and
	// tolerates less network trouble. With a longer one, a crashed holder's tokens are missing for longer.
	TTL = 2 * time.Second
	// OwnerTTL is how long after its last grant the owner writes a lease off.
	OwnerTTL = TTL + TTL/driftDivisor
	// Target is how long the tokens of one grant should last. A lower value halves the local decisions
	// at light load, and a higher one leaves more tokens idle at holders.
	Target = 200 * time.Millisecond
	// Idle is how long a holder keeps an unused lease before returning it.
	Idle = 2 * Target
	// DenyMax bounds the duration of a deny lease. A lower value costs messages. With 5 s, a limit of
	// 1/s would lose 6% of its tokens.
	DenyMax = time.Second
	// HeldDeny bounds the duration of a deny lease while held tokens may still be released.
	HeldDeny = 10 * time.Millisecond
	// MinChecks is the number of checks per Target from which a node gets a lease: 50 per second.
	// For fewer, renewals would cost about as many messages as they save.
	MinChecks = 10
	// At most 1/leaseDivisor of the capacity is leased. Less means smaller leases and more messages.
	// More means more checks that are denied while tokens are idle at other holders.
	leaseDivisor = 4

	minPace        = 5 * time.Millisecond  // lower bound of Terms.Pace
	minLife        = 20 * time.Millisecond // shorter leases are not granted
	reserveDivisor = 20                    // a twentieth of the capacity is kept for forwarded checks
	paceDivisor    = 8                     // Terms.Pace is an eighth of the time to refill the bucket
	grantHeadroom  = 1.25                  // grants exceed the measured demand by this factor
	demandHeadroom = 1.2                   // shares allow for demand to grow by this factor
	lowWater       = 3                     // renew when the balance lasts for this many round trips
)

// Terms are the lease parameters that follow from a group's limits. A grant takes the same number of
// tokens from every limit, so the tightest one sets them.
type Terms struct {
	// Capacity is the smallest burst, or 0 if the limits cannot be leased.
	Capacity int64
	// Pace is the time between a holder's renewals while the bucket is nearly empty. It is a fraction
	// of the time to refill, because a bucket that fills up between two grants wastes its refill.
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

// canLease reports whether the leasable part of the bucket covers MinChecks at the mean cost of d.
func (t Terms) canLease(d Demand) bool { return float64(t.Capacity) >= leaseDivisor*MinChecks*d.cost() }

// Lendable returns how many tokens may be leased at a time. It is 0 for a small bucket.
func (t Terms) Lendable() int64 {
	if !t.canLease(Demand{}) { // not even at a cost of 1
		return 0
	}
	return t.Capacity / leaseDivisor
}

// qualifies reports whether a requester with demand d gets leases. The threshold is lower for a client,
// because its call costs more than a message between nodes.
func (t Terms) qualifies(isClient bool, d Demand) bool {
	threshold := float64(MinChecks)
	if isClient {
		threshold = minClientChecks
	}
	return t.canLease(d) && d.Checks*Target.Seconds() >= threshold
}

// isExpensive reports whether a cost exceeds what is kept for forwarded checks, so that leases could
// starve it.
func (t Terms) isExpensive(cost int64) bool { return cost > t.Capacity/reserveDivisor }

// refillRate returns a limit's rate in tokens per second, or 0 for a window. It is used only for
// sizing, so rounding is harmless.
func refillRate(l bucket.Limit) float64 {
	if l.Count == 0 || l.Algorithm != bucket.TokenBucket {
		return 0
	}
	return float64(l.Count) / l.Per.Seconds()
}

func tokensIn(rate float64, d time.Duration) float64 { return rate * d.Seconds() }

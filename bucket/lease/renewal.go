package lease

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Due is the message that a borrower should send to the owner.
type Due uint8

const (
	Nothing Due = iota // no message is due
	Renewal            // ask for more tokens or a longer lifetime
	Return             // return the lease
	Resend             // the answer is overdue: the request may have been lost
)

// Due returns the message that is due at now. forwarding reports that a check is being forwarded to
// the owner, so that the borrower may want a lease even if it never had one.
func (b *Borrower) Due(now bucket.Instant, roundTrip time.Duration, forwarding bool) Due {
	if sent, waiting := b.Waiting(); waiting {
		switch {
		case now-sent >= bucket.Instant(TTL): // any lease in the answer would have expired
			b.GiveUp()
		case now-sent >= bucket.Instant(max(4*roundTrip, resendAfter, b.backoff)):
			return Resend
		default:
			return Nothing
		}
	}
	demand := b.demand.at(now)
	if b.alive(now) {
		unwanted := now-b.used > bucket.Instant(Idle) || b.left == 0 && !b.Terms.qualifies(b.demand.client, demand)
		switch {
		case b.held == 0 && unwanted:
			return Return
		case now-b.renewed > bucket.Instant(TTL/2) && (b.held == 0 || now-b.used < bucket.Instant(heldFor)):
			// Renew before the lease expires with tokens in it.
			return Renewal
		}
	}
	arrival := now + bucket.Instant(roundTrip+roundTrip/2+time.Millisecond) // when an answer would arrive
	if ahead(now, b.quietUntil) || ahead(arrival, b.paceEnd) || ahead(arrival, b.deniedUntil) {
		return Nothing
	}
	wanted := forwarding || b.hadLease && now-b.used <= bucket.Instant(Idle) &&
		float64(b.Left(now)) <= max(1, lowWater*tokensIn(demand.Tokens, roundTrip))
	if wanted && b.Terms.qualifies(b.demand.client, demand) { // tested last because it is the slowest
		return Renewal
	}
	return Nothing
}

// heldFor is how long an unused lease is renewed for the sake of its holds. It is long enough to
// transfer a reservation to the owner.
const heldFor = TTL * 3 / 4

// resendAfter is the minimum time before an unanswered request is sent again.
const resendAfter = 20 * time.Millisecond

// Renew returns the renewal request, with a number that the caller chooses.
func (b *Borrower) Renew(now bucket.Instant, number Number) Request {
	if !b.alive(now) {
		b.used, b.recall = now, false // a new lease is neither idle nor recalled
	}
	b.backoff = 0
	r := b.Ask(now, number)
	r.Demand = b.demand.at(now)
	return r
}

// Repeated reports whether the pending request was sent more than once.
func (b *Borrower) Repeated() bool { return b.backoff != 0 }

// Repeat returns the pending request for resending, with exponential backoff.
func (b *Borrower) Repeat(now bucket.Instant) Request {
	sent, _ := b.Waiting()
	b.backoff = 2 * time.Duration(now-sent)
	r := b.Again()
	r.Demand = b.demand.at(now)
	return r
}

// Rested reports whether the borrower can be discarded at now: it has no lease, pending request,
// deny lease or recent check. A borrower that has had a lease is kept longer, so that it can ask
// for another without waiting for an offer.
func (b *Borrower) Rested(now bucket.Instant) bool {
	if _, waiting := b.Waiting(); waiting || b.alive(now) || ahead(now, b.deniedUntil) || ahead(now, b.paceEnd) {
		return false
	}
	if b.hadLease {
		return now-b.checked > bucket.Instant(TTL)
	}
	return now-b.checked > bucket.Instant(Idle)
}

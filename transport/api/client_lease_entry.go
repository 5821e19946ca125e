package api

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/lending"
)

const (
	// Nodes never call clients, so a client polls: it revalidates its terms after confirmInterval,
	// and stops admitting once confirmationTTL has passed since it sent the last confirmed request.
	// This bounds how long it can miss an open breaker, changed limits or a revoked access token.
	confirmInterval, confirmationTTL = bucket.Instant(250 * time.Millisecond), bucket.Instant(time.Second)
	// refusalBackoff is how long a client waits before it requests a refused lease again.
	refusalBackoff = bucket.Instant(time.Second)
	// minRenewalInterval is the minimum time between two requests about one lease. minRetryInterval
	// applies instead after a request that got no response.
	minRenewalInterval, minRetryInterval = bucket.Instant(2 * time.Millisecond), bucket.Instant(50 * time.Millisecond)
	// An entry that has no lease and denies less than once per slowDenialInterval makes no calls
	// just to report. It reports with its next forwarded check, or when it ends.
	slowDenialInterval = bucket.Instant(20 * time.Millisecond)
	// denialIDTTL is how long the client reuses the ID of a node's denial for its own denials.
	denialIDTTL = bucket.Instant(2 * time.Second)
)

// A leaseEntry is the client's state for one check that is hot or repeatedly denied. It fetches the
// terms from a node, decides checks locally until it ends, and then returns its unused tokens.
type leaseEntry struct {
	hash   uint64
	check  policy.Request
	msg    *drosselv1.CheckRequest // check as a message
	holder uint64                  // random ID by which the owner knows this entry
	owner  atomic.Uint32           // number of the owner's endpoint, or 0

	mu        sync.Mutex // guards the fields below
	clock     leaseClock
	borrower  lease.Borrower
	terms     *lending.Terms // nil until a node has sent them
	node      string         // name of the owner
	home      homeNode
	decided   lending.Decided // local decisions that are not yet reported
	denial    policy.DenialID
	seq       uint64 // sequence number of the last lease request
	roundTrip time.Duration
	due       lease.Due
	busy      bool // a request is queued or in flight
	ended     bool

	confirmedAt  bucket.Instant // when the last confirmed request was sent
	sentAt       bucket.Instant // when the last request was sent
	quietUntil   bucket.Instant // no request is sent before this time
	reportedAt   bucket.Instant // when decided was last sent
	nextTurnAt   bucket.Instant // the time that the owner scheduled for the next check
	awayUntil    bucket.Instant // checks go to home until this time
	denialExpiry bucket.Instant
}

// matches reports whether req is the entry's check, and not a hash collision.
func (entry *leaseEntry) matches(req *policy.Request) bool {
	c := &entry.check
	return c.Policy == req.Policy && c.Key == req.Key &&
		(c.Parts == nil) == (req.Parts == nil) && slices.Equal(c.Parts, req.Parts) &&
		maps.Equal(c.Attributes, req.Attributes)
}

// decide tries to decide a check locally, and reports in ok whether it stored a decision in d. If
// send is true, the caller must queue the entry's next lease request.
func (entry *leaseEntry) decide(cost int64, d *policy.Decision) (ok, send bool) {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	now := entry.clock.now()
	if entry.ended || entry.terms == nil || now-entry.confirmedAt >= confirmationTTL && entry.borrower.DeniedFor(now) == 0 {
		entry.borrower.Count(now, cost)
		return false, false
	}
	v := entry.borrower.Check(now, cost, entry.roundTrip)
	send = entry.claimRequestLocked(now, v == lease.Forward)
	// Without a current denial ID, forward a denied check, so that a node issues one.
	if v == lease.Forward || v == lease.Denied && now >= entry.denialExpiry {
		return false, send
	}
	estimate, which := entry.borrower.Decision(entry.terms.Limits, now, cost, v)
	*d = entry.terms.Decisions[which]
	d.Node = entry.node
	d.Remaining = estimate.Remaining
	d.ResetAfter = estimate.ResetAfter
	if d.Allowed = v == lease.Spent; d.Allowed {
		d.DecidedBy = policy.Lease
		entry.decided.Allowed++
		entry.decided.Tokens = min(entry.decided.Tokens+cost, bucket.MaxTokens)
		return true, send
	}
	d.DecidedBy = policy.DenyLease
	d.Never = estimate.Never()
	d.RetryAfter = estimate.RetryAfter
	d.Denial = entry.denial
	entry.decided.Denied++
	entry.decided.Which = which
	entry.decided.Cost = cost
	entry.decided.Last = estimate
	return true, send
}

// claimRequestLocked reports whether a request is due. If so, it marks the entry busy until the
// response arrives.
func (entry *leaseEntry) claimRequestLocked(now bucket.Instant, forwarding bool) bool {
	if entry.busy || now < entry.quietUntil || entry.terms == nil {
		return false
	}
	if entry.due != lease.Return {
		entry.due = entry.borrower.Due(now, entry.roundTrip, forwarding)
	}
	entry.busy = entry.due != lease.Nothing || now-entry.confirmedAt >= confirmInterval && entry.isActiveLocked(now)
	return entry.busy
}

// isActiveLocked reports whether the entry is used enough to justify a call just to revalidate its
// terms.
func (entry *leaseEntry) isActiveLocked(now bucket.Instant) bool {
	return entry.borrower.Lease(now) != lease.ID{} || entry.decided.Allowed > 0 ||
		bucket.Instant(entry.decided.Denied) > (now-entry.reportedAt)/slowDenialInterval
}

// tick does the entry's periodic work. send is as for decide, and drop reports that the entry can
// be evicted.
func (entry *leaseEntry) tick() (send, drop bool) {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	now := entry.clock.now()
	if entry.busy {
		return false, false
	}
	if now-max(entry.confirmedAt, entry.nextTurnAt) > bucket.Instant(lease.TTL) {
		entry.ended = true
	}
	if !entry.ended {
		return entry.claimRequestLocked(now, false), false
	}
	entry.busy = entry.needsFlushLocked(now)
	return entry.busy, !entry.busy && now >= entry.quietUntil
}

// needsFlushLocked reports whether the entry has tokens to return or decisions to report.
func (entry *leaseEntry) needsFlushLocked(now bucket.Instant) bool {
	return entry.borrower.Lease(now) != lease.ID{} || entry.decided != lending.Decided{}
}

// end stops the entry from deciding, and reports whether it needs a final request.
func (entry *leaseEntry) end() bool {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	entry.ended = true
	return entry.needsFlushLocked(entry.clock.now())
}

// nextRequest builds the entry's next lease request, and records it as sent.
func (entry *leaseEntry) nextRequest() *drosselv1.LeaseRequest {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	now, b := entry.clock.now(), &entry.borrower
	out := entry.reportLocked(now)
	if entry.ended {
		b.GiveUp()
	}
	switch _, waiting := b.Waiting(); {
	case waiting:
		out.Purse = leaseOpToProto(b.Repeat(now))
	case entry.ended || entry.due == lease.Return:
		if r, ok := b.Close(now); ok {
			out.Purse = leaseOpToProto(r)
		}
	case entry.due == lease.Renewal || b.Lease(now) != lease.ID{}: // only the owner can confirm a lease
		entry.seq++
		out.Purse = leaseOpToProto(b.Renew(now, lease.Number{Seq: entry.seq}))
	}
	entry.sentAt, entry.due = now, lease.Nothing
	return out
}

// reportLocked returns a request that carries the unreported decisions, and resets their counts.
// Reports are sent at most once, so a lost report is not retried.
func (entry *leaseEntry) reportLocked(now bucket.Instant) *drosselv1.LeaseRequest {
	out := &drosselv1.LeaseRequest{Check: entry.msg, Holder: entry.holder, Decided: decidedToProto(entry.decided)}
	if entry.terms != nil {
		out.Terms = entry.terms.ID
	}
	entry.reportedAt, entry.decided = now, lending.Decided{}
	return out
}

// handleGrant processes the response to the last request. g is nil if the call failed. owner is the
// number of the owner's endpoint.
func (entry *leaseEntry) handleGrant(g *lending.Grant, owner uint16) {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	now := entry.clock.now()
	entry.busy = false
	entry.owner.Store(0)
	switch _, waiting := entry.borrower.Waiting(); {
	case entry.ended:
	case g == nil, g.Confirmed && waiting && g.Lease == nil:
		entry.quietUntil = now + minRetryInterval
	case g.Confirmed && entry.confirmLocked(now, g):
		entry.owner.Store(uint32(owner))
		entry.quietUntil = entry.sentAt + minRenewalInterval
	default:
		entry.ended, entry.quietUntil = true, now+refusalBackoff
	}
}

// updateTermsLocked records the terms, owner and round-trip time from a grant whose request was
// sent at the given time. It returns false if the entry still has no terms, or if the grant's terms
// differ from the entry's.
func (entry *leaseEntry) updateTermsLocked(now, sent bucket.Instant, g *lending.Grant) bool {
	took := min(time.Duration(now-sent), leaseCallTimeout) // anything longer was a pause of the process
	if entry.terms == nil {
		if g.Terms == nil {
			return false
		}
		entry.terms = g.Terms
		entry.borrower.Terms = g.Terms.Terms
		entry.roundTrip = took
	}
	entry.roundTrip += (took - entry.roundTrip) / 4
	entry.node = g.Owner
	if g.Denial != (policy.DenialID{}) {
		entry.denial, entry.denialExpiry = g.Denial, now+denialIDTTL
	}
	return g.Terms == nil || g.Terms.ID == entry.terms.ID // two concurrent requests may both have asked for the terms
}

// confirmLocked applies a confirmed grant. It returns false if the grant does not match the
// request.
func (entry *leaseEntry) confirmLocked(now bucket.Instant, g *lending.Grant) bool {
	if !entry.updateTermsLocked(now, entry.sentAt, g) {
		return false
	}
	b := &entry.borrower
	entry.confirmedAt = entry.sentAt
	first, waiting := b.Waiting()
	if !waiting {
		return true
	}
	entry.confirmedAt, entry.awayUntil = first, 0 // a retry gets the original response, so count from the first send
	mustReturn, ok := b.Answer(now, entry.terms.Limits, g.Lease, entry.roundTrip)
	if mustReturn {
		entry.due = lease.Return
	}
	return ok
}

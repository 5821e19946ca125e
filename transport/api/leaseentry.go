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
	nextTurnAt   bucket.Instant // when the owner told the client to ask again
	awayUntil    bucket.Instant // checks go to home until this time
	denialExpiry bucket.Instant
}

// matches reports whether req is the entry's check, and not a hash collision.
func (h *leaseEntry) matches(req *policy.Request) bool {
	c := &h.check
	return c.Policy == req.Policy && c.Key == req.Key && c.Priority == req.Priority &&
		(c.Parts == nil) == (req.Parts == nil) && slices.Equal(c.Parts, req.Parts) &&
		maps.Equal(c.Attributes, req.Attributes)
}

// decide tries to decide a check locally, and reports in ok whether it stored a decision in d. If
// send is true, the caller must queue the entry's next lease request.
func (h *leaseEntry) decide(cost int64, d *policy.Decision) (ok, send bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.now()
	if h.ended || h.terms == nil || now-h.confirmedAt >= confirmationTTL && h.borrower.DeniedFor(now) == 0 {
		h.borrower.Count(now, cost)
		return false, false
	}
	v := h.borrower.Check(now, cost, h.roundTrip)
	send = h.claimRequestLocked(now, v == lease.Forward)
	// Without a current denial ID, forward a denied check, so that a node issues one.
	if v == lease.Forward || v == lease.Denied && now >= h.denialExpiry {
		return false, send
	}
	estimate, which := h.borrower.Decision(h.terms.Limits, now, cost, v)
	*d = h.terms.Decisions[which]
	d.Node, d.Remaining, d.ResetAfter = h.node, estimate.Remaining, estimate.ResetAfter
	if d.Allowed = v == lease.Spent; d.Allowed {
		d.DecidedBy = policy.Lease
		h.decided.Allowed++
		h.decided.Tokens = min(h.decided.Tokens+cost, bucket.MaxTokens)
		return true, send
	}
	d.DecidedBy, d.Never, d.RetryAfter, d.Denial = policy.DenyLease, estimate.Never(), estimate.RetryAfter, h.denial
	h.decided.Denied++
	h.decided.Which, h.decided.Cost, h.decided.Last = which, cost, estimate
	return true, send
}

// claimRequestLocked reports whether a request is due. If so, it marks the entry busy until the
// response arrives.
func (h *leaseEntry) claimRequestLocked(now bucket.Instant, forwarding bool) bool {
	if h.busy || now < h.quietUntil || h.terms == nil {
		return false
	}
	if h.due != lease.Return {
		h.due = h.borrower.Due(now, h.roundTrip, forwarding)
	}
	h.busy = h.due != lease.Nothing || now-h.confirmedAt >= confirmInterval && h.isActiveLocked(now)
	return h.busy
}

// isActiveLocked reports whether the entry is used enough to justify a call just to revalidate its
// terms.
func (h *leaseEntry) isActiveLocked(now bucket.Instant) bool {
	return h.borrower.Lease(now) != lease.ID{} || h.decided.Allowed > 0 ||
		bucket.Instant(h.decided.Denied) > (now-h.reportedAt)/slowDenialInterval
}

// tick does the entry's periodic work. send is as for decide, and drop reports that the entry can
// be evicted.
func (h *leaseEntry) tick() (send, drop bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.now()
	if h.busy {
		return false, false
	}
	if now-max(h.confirmedAt, h.nextTurnAt) > bucket.Instant(lease.TTL) {
		h.ended = true
	}
	if !h.ended {
		return h.claimRequestLocked(now, false), false
	}
	h.busy = h.needsFlushLocked(now)
	return h.busy, !h.busy && now >= h.quietUntil
}

// needsFlushLocked reports whether the entry has tokens to return or decisions to report.
func (h *leaseEntry) needsFlushLocked(now bucket.Instant) bool {
	return h.borrower.Lease(now) != lease.ID{} || h.decided != lending.Decided{}
}

// end stops the entry from deciding, and reports whether it needs a final request.
func (h *leaseEntry) end() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	return h.needsFlushLocked(h.clock.now())
}

// nextRequest builds the entry's next lease request, and records it as sent.
func (h *leaseEntry) nextRequest() *drosselv1.LeaseRequest {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, b := h.clock.now(), &h.borrower
	out := h.reportLocked(now)
	if h.ended {
		b.GiveUp()
	}
	switch _, waiting := b.Waiting(); {
	case waiting:
		out.Purse = leaseOpToProto(b.Repeat(now))
	case h.ended || h.due == lease.Return:
		if r, ok := b.Close(now); ok {
			out.Purse = leaseOpToProto(r)
		}
	case h.due == lease.Renewal || b.Lease(now) != lease.ID{}: // only the owner can confirm a lease
		h.seq++
		out.Purse = leaseOpToProto(b.Renew(now, lease.Number{Seq: h.seq}))
	}
	h.sentAt, h.due = now, lease.Nothing
	return out
}

// reportLocked returns a request that carries the unreported decisions, and resets their counts.
// Reports are sent at most once, so a lost report is not retried.
func (h *leaseEntry) reportLocked(now bucket.Instant) *drosselv1.LeaseRequest {
	out := &drosselv1.LeaseRequest{Check: h.msg, Holder: h.holder, Decided: decidedToProto(h.decided)}
	if h.terms != nil {
		out.Terms = h.terms.ID
	}
	h.reportedAt, h.decided = now, lending.Decided{}
	return out
}

// handleGrant processes the response to the last request. g is nil if the call failed. owner is the
// number of the owner's endpoint.
func (h *leaseEntry) handleGrant(g *lending.Grant, owner uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.now()
	h.busy = false
	h.owner.Store(0)
	switch _, waiting := h.borrower.Waiting(); {
	case h.ended:
	case g == nil, g.Confirmed && waiting && g.Lease == nil:
		h.quietUntil = now + minRetryInterval
	case g.Confirmed && h.confirmLocked(now, g):
		h.owner.Store(uint32(owner))
		h.quietUntil = h.sentAt + minRenewalInterval
	default:
		h.ended, h.quietUntil = true, now+refusalBackoff
	}
}

// updateTermsLocked records the terms, owner and round-trip time from a grant whose request was
// sent at the given time. It returns false if the entry still has no terms, or if the grant's terms
// differ from the entry's.
func (h *leaseEntry) updateTermsLocked(now, sent bucket.Instant, g *lending.Grant) bool {
	took := min(time.Duration(now-sent), leaseCallTimeout) // anything longer was a pause of the process
	if h.terms == nil {
		if g.Terms == nil {
			return false
		}
		h.terms, h.borrower.Terms, h.roundTrip = g.Terms, g.Terms.Terms, took
	}
	h.roundTrip += (took - h.roundTrip) / 4
	if h.node = g.Owner; g.Denial != (policy.DenialID{}) {
		h.denial, h.denialExpiry = g.Denial, now+denialIDTTL
	}
	return g.Terms == nil || g.Terms.ID == h.terms.ID // two concurrent requests may both have asked for the terms
}

// confirmLocked applies a confirmed grant. It returns false if the grant does not match the
// request.
func (h *leaseEntry) confirmLocked(now bucket.Instant, g *lending.Grant) bool {
	if !h.updateTermsLocked(now, h.sentAt, g) {
		return false
	}
	b := &h.borrower
	h.confirmedAt = h.sentAt
	first, waiting := b.Waiting()
	if !waiting {
		return true
	}
	h.confirmedAt, h.awayUntil = first, 0 // a retry gets the original response, so count from the first send
	mustReturn, ok := b.Answer(now, h.terms.Limits, g.Lease, h.roundTrip)
	if mustReturn {
		h.due = lease.Return
	}
	return ok
}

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
	// A node never calls a client. So a client has its terms confirmed after confirmEvery, and decides nothing once confirmedFor has passed since it
	// asked. These bound how late it obeys a breaker, other limits, or the end of its token.
	confirmEvery, confirmedFor = bucket.Instant(250 * time.Millisecond), bucket.Instant(time.Second)
	// refusedFor is how long a client does not ask again for a lease that was refused.
	refusedFor = bucket.Instant(time.Second)
	// minRenewal is the shortest time between two requests about one lease, and minRetry the same after one without an answer.
	minRenewal, minRetry = bucket.Instant(2 * time.Millisecond), bucket.Instant(50 * time.Millisecond)
	// keepDenial is how long the denial of a single check is repeated at most: a refund may bring tokens earlier than it said.
	keepDenial = 100 * time.Millisecond
	// denialIDFor is how long the ID of a node's denial is given to denials of the client.
	denialIDFor = bucket.Instant(2 * time.Second)
)

// holding is what a client has of one hot check. It asks for terms, decides by them until it ends, and returns what is left.
type holding struct {
	hash   uint64
	check  policy.Request
	msg    *drosselv1.CheckRequest // the same
	holder uint64
	owner  atomic.Uint32 // the number of the owner's endpoint, or 0

	mu        sync.Mutex // guards:
	clock     leaseClock
	borrower  lease.Borrower
	terms     *lending.Terms // nil until a node has told them
	node      string         // the owner
	decided   lending.Decided
	denial    policy.DenialID
	number    uint64 // of the last lease request
	roundTrip time.Duration
	due       lease.Due
	busy      bool // a request is about to be sent, or under way
	ended     bool

	confirmed  bucket.Instant // when the request was sent that was confirmed last
	sent       bucket.Instant // when the last request was sent
	quiet      bucket.Instant // none is sent before
	denialEnds bucket.Instant
}

// isFor says whether a request with the same hash is the same check.
func (h *holding) isFor(req *policy.Request) bool {
	c := &h.check
	return c.Policy == req.Policy && c.Key == req.Key && c.Priority == req.Priority && (c.Parts == nil) == (req.Parts == nil) &&
		slices.Equal(c.Parts, req.Parts) && maps.Equal(c.Attributes, req.Attributes)
}

// decide decides a check if it can. send says that the caller has to have the holding's next request sent.
func (h *holding) decide(cost int64, d *policy.Decision) (ok, send bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.now()
	if h.ended || h.terms == nil || now-h.confirmed >= confirmedFor {
		return false, false
	}
	v := h.borrower.Check(now, cost, h.roundTrip)
	send = h.claimLocked(now, v == lease.Forward)
	if v == lease.Forward || v == lease.Denied && now >= h.denialEnds { // a node makes the first denial, which has the ID
		return false, send
	}
	a, which := h.borrower.Decision(h.terms.Limits, now, cost, v)
	*d = h.terms.Decisions[which]
	d.Node, d.Remaining, d.ResetAfter = h.node, a.Remaining, a.ResetAfter
	if d.Allowed = v == lease.Spent; d.Allowed {
		d.DecidedBy = policy.Lease
		h.decided.Allowed++
		h.decided.Tokens = min(h.decided.Tokens+cost, bucket.MaxTokens)
		return true, send
	}
	d.DecidedBy, d.Never, d.RetryAfter, d.Denial = policy.DenyLease, a.Never(), a.RetryAfter, h.denial
	h.decided.Denied++
	h.decided.Which, h.decided.Cost, h.decided.Last = which, cost, a
	return true, send
}

// told takes in how a node has decided the check.
func (h *holding) told(cost int64, d *policy.Decision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.terms == nil || d.Degraded || d.DecidedBy != policy.Owner && d.DecidedBy != policy.Lease && d.DecidedBy != policy.DenyLease {
		return
	}
	which := slices.IndexFunc(h.terms.Decisions, func(of policy.Decision) bool {
		return of.Policy == d.Policy && of.LimitName == d.LimitName && of.Limit == d.Limit
	})
	if which < 0 {
		return
	}
	now, deny := h.clock.now(), lease.Deny{}
	if !d.Allowed && !d.Never {
		deny = lease.Deny{For: min(d.RetryAfter-h.roundTrip, keepDenial), Cost: cost}
		h.denial, h.denialEnds = d.Denial, now+denialIDFor
	}
	h.borrower.Told(now, h.terms.Limits, cost, bucket.Decision{Allowed: d.Allowed, Remaining: d.Remaining, ResetAfter: d.ResetAfter}, which, deny)
}

// claimLocked says whether a request is due. If so, the holding is busy until that is answered.
func (h *holding) claimLocked(now bucket.Instant, forwarding bool) bool {
	if h.busy || now < h.quiet {
		return false
	}
	if h.due != lease.Return {
		h.due = h.borrower.Due(now, h.roundTrip, forwarding)
	}
	h.busy = h.due != lease.Nothing || now-h.confirmed >= confirmEvery
	return h.busy
}

// tend does what is due without a check. send is as for decide, and drop says that the holding can be forgotten.
func (h *holding) tend() (send, drop bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.now()
	if h.busy {
		return false, false
	}
	if now-h.confirmed > bucket.Instant(lease.TTL) || h.borrower.Rested(now) {
		h.ended = true
	}
	if !h.ended {
		return h.claimLocked(now, false), false
	}
	h.busy = h.owesLocked(now)
	return h.busy, !h.busy && now >= h.quiet
}

// owesLocked says whether there are tokens to return, or checks to report.
func (h *holding) owesLocked(now bucket.Instant) bool {
	return h.borrower.Lease(now) != lease.ID{} || h.decided != lending.Decided{}
}

// end has the holding decide no more, and says whether it needs a last request.
func (h *holding) end() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	return h.owesLocked(h.clock.now())
}

// request returns what is to be sent now. Checks are reported once, even if that is lost.
func (h *holding) request() *drosselv1.LeaseRequest {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, b := h.clock.now(), &h.borrower
	out := &drosselv1.LeaseRequest{Check: h.msg, Holder: h.holder, Decided: decidedMessage(h.decided)}
	if h.terms != nil {
		out.Terms = h.terms.ID
	}
	if h.ended {
		b.GiveUp()
	}
	switch _, waiting := b.Waiting(); {
	case waiting:
		out.Purse = purseMessage(b.Repeat(now))
	case h.ended || h.due == lease.Return:
		if r, ok := b.Close(now); ok {
			out.Purse = purseMessage(r)
		}
	case h.due == lease.Renewal || b.Lease(now) != lease.ID{}: // only the owner can confirm a lease
		h.number++
		out.Purse = purseMessage(b.Renew(now, lease.Number{Seq: h.number}))
	}
	h.sent, h.due, h.decided = now, lease.Nothing, lending.Decided{}
	return out
}

// answered takes in the answer to the last request; g is nil if there is none. owner is the number of the owner's endpoint.
func (h *holding) answered(g *lending.Grant, owner uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.now()
	h.busy = false
	h.owner.Store(0)
	switch _, waiting := h.borrower.Waiting(); {
	case h.ended:
	case g == nil, g.Confirmed && waiting && g.Lease == nil:
		h.quiet = now + minRetry
	case g.Confirmed && h.confirmLocked(now, g):
		h.owner.Store(uint32(owner))
		h.quiet = h.sent + minRenewal
	default:
		h.ended, h.quiet = true, now+refusedFor
	}
}

// confirmLocked takes in a grant, and is false if that does not fit the request.
func (h *holding) confirmLocked(now bucket.Instant, g *lending.Grant) bool {
	b, took := &h.borrower, min(time.Duration(now-h.sent), leaseCallWithin) // longer is a pause
	if h.terms == nil {
		if g.Terms == nil {
			return false
		}
		h.terms, b.Terms, h.roundTrip = g.Terms, g.Terms.Terms, took
	}
	h.roundTrip += (took - h.roundTrip) / 4
	h.confirmed, h.node = h.sent, g.Owner
	if g.Denial != (policy.DenialID{}) {
		h.denial, h.denialEnds = g.Denial, now+denialIDFor
	}
	first, waiting := b.Waiting()
	if !waiting {
		return true
	}
	h.confirmed = first // a repeated request gets the answer of that time
	give, ok := b.Answer(now, h.terms.Limits, g.Lease, h.roundTrip)
	if give {
		h.due = lease.Return
	}
	return ok
}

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
	// A node never calls a client. So a client has its terms confirmed after confirmEvery, and admits nothing once confirmedFor has passed since it
	// asked. These bound how late it obeys a breaker, other limits, or the end of its token.
	confirmEvery, confirmedFor = bucket.Instant(250 * time.Millisecond), bucket.Instant(time.Second)
	// refusedFor is how long a client does not ask again for a lease that was refused.
	refusedFor = bucket.Instant(time.Second)
	// minRenewal is the shortest time between two requests about one lease, and minRetry the same after one without an answer.
	minRenewal, minRetry = bucket.Instant(2 * time.Millisecond), bucket.Instant(50 * time.Millisecond)
	// A client that denies less often than once in slowDenials, and has no lease, reports only with its next check, or at the end.
	slowDenials = bucket.Instant(20 * time.Millisecond)
	// denialIDFor is how long the ID of a node's denial is given to denials of the client.
	denialIDFor = bucket.Instant(2 * time.Second)
)

// holding is what a client has of one check that is hot, or is denied again and again. It asks for terms, decides by them until it ends, and
// returns what is left.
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
	home      home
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
	reported   bucket.Instant // when decided was sent last
	turn       bucket.Instant // when the owner has told it to ask again
	away       bucket.Instant // until then checks go to home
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
	if h.ended || h.terms == nil || now-h.confirmed >= confirmedFor && h.borrower.DeniedFor(now) == 0 {
		h.borrower.Count(now, cost)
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

// claimLocked says whether a request is due. If so, the holding is busy until that is answered.
func (h *holding) claimLocked(now bucket.Instant, forwarding bool) bool {
	if h.busy || now < h.quiet || h.terms == nil {
		return false
	}
	if h.due != lease.Return {
		h.due = h.borrower.Due(now, h.roundTrip, forwarding)
	}
	h.busy = h.due != lease.Nothing || now-h.confirmed >= confirmEvery && h.isLivelyLocked(now)
	return h.busy
}

// isLivelyLocked says whether the holding decides enough to have its terms confirmed by a call of its own.
func (h *holding) isLivelyLocked(now bucket.Instant) bool {
	return h.borrower.Lease(now) != lease.ID{} || h.decided.Allowed > 0 || bucket.Instant(h.decided.Denied) > (now-h.reported)/slowDenials
}

// tend does what is due without a check. send is as for decide, and drop says that the holding can be forgotten.
func (h *holding) tend() (send, drop bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.now()
	if h.busy {
		return false, false
	}
	if now-max(h.confirmed, h.turn) > bucket.Instant(lease.TTL) {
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

// request returns what is to be sent now.
func (h *holding) request() *drosselv1.LeaseRequest {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, b := h.clock.now(), &h.borrower
	out := h.reportLocked(now)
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
	h.sent, h.due = now, lease.Nothing
	return out
}

// reportLocked returns a request with what the holding has decided. Checks are reported once, even if that is lost.
func (h *holding) reportLocked(now bucket.Instant) *drosselv1.LeaseRequest {
	out := &drosselv1.LeaseRequest{Check: h.msg, Holder: h.holder, Decided: decidedMessage(h.decided)}
	if h.terms != nil {
		out.Terms = h.terms.ID
	}
	h.reported, h.decided = now, lending.Decided{}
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

// learnLocked takes in the terms of a grant whose request was sent at some time. It is false if the holding still has none, or has others.
func (h *holding) learnLocked(now, sent bucket.Instant, g *lending.Grant) bool {
	took := min(time.Duration(now-sent), leaseCallWithin) // longer is a pause
	if h.terms == nil {
		if g.Terms == nil {
			return false
		}
		h.terms, h.borrower.Terms, h.roundTrip = g.Terms, g.Terms.Terms, took
	}
	h.roundTrip += (took - h.roundTrip) / 4
	if h.node = g.Owner; g.Denial != (policy.DenialID{}) {
		h.denial, h.denialEnds = g.Denial, now+denialIDFor
	}
	return g.Terms == nil || g.Terms.ID == h.terms.ID // two requests may have asked for them
}

// confirmLocked takes in a grant, and is false if that does not fit the request.
func (h *holding) confirmLocked(now bucket.Instant, g *lending.Grant) bool {
	if !h.learnLocked(now, h.sent, g) {
		return false
	}
	b := &h.borrower
	h.confirmed = h.sent
	first, waiting := b.Waiting()
	if !waiting {
		return true
	}
	h.confirmed, h.away = first, 0 // a repeated request gets the answer of that time
	give, ok := b.Answer(now, h.terms.Limits, g.Lease, h.roundTrip)
	if give {
		h.due = lease.Return
	}
	return ok
}

package api

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/lending"
)

// A check that a holding cannot decide takes a request of the holding along. So the owner knows who asks and tells the client its
// next turn, and a slow client needs no other calls. Any other node decides the check as usual.

// turnBytes bounds the size of such a request without its check.
const turnBytes = 512

// askTurns adds the requests of the checks' holdings to a call, and returns these checks.
func askTurns(in *drosselv1.CheckBatchRequest, batch []*asking) (asked []*asking) {
	for i, a := range batch {
		if a.holding == nil {
			continue
		}
		if r := a.holding.askTurn(a); r != nil {
			r.Turn.Check = uint32(i)
			in.Leases, asked = append(in.Leases, r), append(asked, a)
		}
	}
	return asked
}

// askTurn returns the request that goes with a check, or nil.
func (h *holding) askTurn(a *asking) *drosselv1.LeaseRequest {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended {
		return nil
	}
	a.sent = h.clock.now()
	demand := h.borrower.Demand(a.sent)
	out := h.reportLocked(a.sent)
	out.Check, out.Turn = a.msg, &drosselv1.LeaseRequest_Turn{TokensPerSecond: demand.Tokens, ChecksPerSecond: demand.Checks, Home: h.home.name}
	return out
}

// hearTurns passes the answer of an endpoint to the holdings of the checks that askTurns has returned.
func (c *Client) hearTurns(e *endpoint, asked []*asking, in *drosselv1.CheckBatchRequest, out *drosselv1.CheckBatchResponse) {
	for i, a := range asked {
		var g lending.Grant // a node that does not lend refuses
		if len(out.GetGrants()) == len(asked) {
			g = readGrant(out.GetGrants()[i])
		}
		c.mu.Lock()
		e.node = out.GetNode()
		owner, other := c.numberOfLocked(g.Owner), c.homeLocked(g.Owner)
		c.mu.Unlock()
		d, _ := read(out.GetResults()[in.Leases[i].Turn.Check]) // the zero Decision tells nothing
		a.holding.hearTurn(a, &g, &d, owner, other)
	}
}

// home is the node that a client asks while the owner of a key has too many calls. The zero home is none.
type home struct {
	name     string
	endpoint uint16
}

// homeLocked returns any node that is well, other than the owner.
func (c *Client) homeLocked(owner string) (found home) {
	n := 0
	for _, e := range c.endpoints {
		if e.isWell() && e.node != "" && e.node != owner {
			if n++; rand.IntN(n) == 0 {
				found = home{e.node, e.number}
			}
		}
	}
	return found
}

// hearTurn takes in the decision of a check, and the answer to the request that went with it. next is the home to offer with the next one.
func (h *holding) hearTurn(a *asking, g *lending.Grant, d *policy.Decision, owner uint16, next home) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.now()
	if h.ended {
		return
	}
	if !g.Confirmed || !h.learnLocked(now, a.sent, g) {
		h.ended, h.quiet = true, now+refusedFor
		return
	}
	if g.Turn != nil || h.borrower.Lease(now) == (lease.ID{}) { // only the owner can confirm a lease
		h.confirmed = max(h.confirmed, a.sent)
	}
	if g.Turn != nil && g.Turn.Away > 0 {
		h.away = now + bucket.Instant(min(g.Turn.Away, lease.AwayMax))
	} else if now >= h.away {
		h.home = next
	}
	h.owner.Store(uint32(owner))
	h.toldLocked(now, max(a.msg.GetCost(), 1), d, g.Turn)
}

// endpoint returns the number of the endpoint that the holding's checks go to, or 0. ok is false if the holding has no say in it.
func (h *holding) endpoint() (number uint16, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.clock.now() < h.away {
		return h.home.endpoint, !h.ended
	}
	return uint16(h.owner.Load()), !h.ended && h.terms != nil
}

// keepDenial is how long a denial is repeated at most if the owner has not told a turn: a refund may bring tokens earlier than it said.
const keepDenial = 100 * time.Millisecond

// toldLocked takes in how a node has decided the check. turn may be nil.
func (h *holding) toldLocked(now bucket.Instant, cost int64, d *policy.Decision, turn *lending.NextTurn) {
	if d.Degraded || d.DecidedBy != policy.Owner && d.DecidedBy != policy.Lease && d.DecidedBy != policy.DenyLease {
		return
	}
	which := slices.IndexFunc(h.terms.Decisions, func(of policy.Decision) bool {
		return of.Policy == d.Policy && of.LimitName == d.LimitName && of.Limit == d.Limit
	})
	if which < 0 {
		return
	}
	var deny lease.Deny
	if !d.Allowed && !d.Never {
		deny = lease.Deny{For: min(d.RetryAfter-h.roundTrip, keepDenial), Cost: cost}
		h.denial, h.denialEnds = d.Denial, now+denialIDFor
	}
	if turn != nil && !d.Never {
		deny, h.turn = turn.Deny, now+bucket.Instant(turn.Deny.For)
		if now < h.denialEnds { // the ID serves for the whole wait
			h.denialEnds = max(h.denialEnds, h.turn)
		}
	}
	h.borrower.Told(now, h.terms.Limits, cost, bucket.Decision{Allowed: d.Allowed, Remaining: d.Remaining, ResetAfter: d.ResetAfter}, which, deny)
}

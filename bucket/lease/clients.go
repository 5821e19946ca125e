package lease

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Clients outside the cluster are requesters like nodes. But there may be thousands of them, their
// calls cost more, and their reports are not trusted.

const (
	// minClientChecks is MinChecks for a client: 20 per second.
	minClientChecks = 4
	// A client holds at most clientParts equal shares of the leasable tokens.
	clientParts = 4
	// crowdedCalls is the rate of client calls per second for one group above which the owner
	// redirects clients without leases.
	crowdedCalls = 2000
	// If more than longWaiting clients wait, deny leases grow beyond DenyMax, up to longDenyMax.
	// That keeps their calls at about longWaiting per second.
	longWaiting, longDenyMax = 1000, 10 * time.Second
	// AwayMax bounds how long a client is redirected to another node.
	AwayMax = 10 * time.Second

	clientPrefix = "client-"
)

// ClientName returns the requester name of the client with the given ID.
func ClientName(id uint64) string { return fmt.Sprintf("%s%016x", clientPrefix, id) }

// isClient reports whether name is a result of ClientName. The prefix alone is not enough, because
// a node's name may have it too.
func isClient(name string) bool {
	digits, ok := strings.CutPrefix(name, clientPrefix)
	return ok && len(digits) == 16 && strings.Trim(digits, "0123456789abcdef") == ""
}

// client is the extra state of a requester that is a client.
type client struct {
	turn     bucket.Instant // until then it is denied even if there are tokens; 0 if unset
	turnCost int64          // lowest cost that turn applies to
	home     string         // the node that it is redirected to, until it calls again
}

// checkInTurn is check for a client. It enforces the client's deny lease at the owner.
func (l *Owner) checkInTurn(g *bucket.Group, now bucket.Instant, r *requester, cost int64, a *Answered) {
	l.countCall(now, r)
	if l.isEarly(now, r, cost) {
		l.Refill(g, now)
		a.Deny = Deny{For: time.Duration(r.client.turn - now), Cost: r.client.turnCost}
		if a.Decision, a.Which = g.Look(now, cost); a.Decision.Allowed {
			a.Decision.Allowed, a.Decision.RetryAfter = false, a.Deny.For
		} else if l.shortenWait(g, now, cost, nil, a) {
			a.Deny = Deny{}
		}
		return
	}
	l.check(g, now, r, cost, nil, a)
	if a.Decision.Allowed {
		l.takeTurn(g, now, r, cost, a)
	}
	if a.Deny.For > 0 { // allow for a faster clock at the client
		r.client.turn, r.client.turnCost = now+bucket.Instant(a.Deny.For-a.Deny.For/driftDivisor), cost
	}
	r.wait = a.Deny.For + Idle // it may ask only once or twice a second
}

// countCall counts a call from a client, which ends its redirection.
func (l *Owner) countCall(now bucket.Instant, r *requester) {
	l.calls.add(now, 0)
	r.client.home = ""
}

// isEarly reports whether a client calls before its turn while others are waiting.
func (l *Owner) isEarly(now bucket.Instant, r *requester, cost int64) bool {
	return ahead(now, r.client.turn) && cost >= r.client.turnCost && !l.recall.active(now) && l.competitors(now, r) > 0
}

// takeTurn gives a client that was served from a nearly empty bucket a deny lease until its share
// has paid for the cost. That time does not also count towards its next grant.
func (l *Owner) takeTurn(g *bucket.Group, now bucket.Instant, r *requester, cost int64, a *Answered) {
	rate := refillRate(g.Limits[a.Which])
	if float64(a.Decision.Remaining) >= tokensIn(rate, l.terms.Pace) || l.competitors(now, r) == 0 {
		return
	}
	if l.isEnding(g, now) { // the bucket is empty only until the leases are back
		return
	}
	seconds := min(float64(cost)/l.share(now, r, rate, math.Inf(1)), l.denyMax(r).Seconds())
	a.Deny = Deny{For: time.Duration(seconds * float64(time.Second)), Cost: cost}
	r.granted = min(max(r.granted, now-bucket.Instant(2*l.terms.Pace)), now) + bucket.Instant(a.Deny.For)
	if l.crowd != nil {
		a.Deny.For = l.crowd.stagger(a.Deny.For)
	}
}

// denyMax returns the longest deny lease for a requester.
func (l *Owner) denyMax(r *requester) time.Duration {
	if r.client == nil || l.crowd == nil {
		return DenyMax
	}
	return min(max(DenyMax*time.Duration(len(l.crowd.demands))/longWaiting, DenyMax), longDenyMax)
}

// mayHold returns how many more tokens a client may lease. It relies on the ledger, so a client
// that reports no spending gets no more.
func (l *Owner) mayHold(now bucket.Instant, r *requester) int64 {
	limit := clientParts*l.terms.Lendable()/int64(l.competitors(now, r)+1) + 1
	return max(limit-l.Held(r.name), 0)
}

// SendAway returns for how long a client should send its checks to the node home instead of the
// owner, or 0. That node gets the client's share in the meantime. Call SendAway after Check.
func (l *Owner) SendAway(now bucket.Instant, who, home string) time.Duration {
	r := l.lookup(who)
	if l.crowd == nil || r == nil || r.client == nil || l.qualifies(r) || l.calls.at(now).Checks <= crowdedCalls {
		return 0
	}
	l.crowd.sent++
	r.client.home, r.wait = home, AwayMax-scatter(l.crowd.sent, AwayMax/2)
	return r.wait
}

// qualifies reports whether a requester gets leases.
func (l *Owner) qualifies(r *requester) bool { return l.terms.qualifies(r.client != nil, r.demand) }

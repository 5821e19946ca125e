package lease

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Clients outside the cluster are requesters like nodes. But there may be thousands, a call of theirs costs more, and their word is not trusted.

const (
	// minClientChecks is MinChecks for a client: 20 a second.
	minClientChecks = 4
	// clientParts is how many equal parts of what may be lent one client holds at most.
	clientParts = 4
	// crowdedCalls is how many calls of clients an owner takes in a second for one group before it sends slow clients away.
	crowdedCalls = 2000
	// Where more than longWaiting clients wait, a denial may last longer than DenyMax, up to longDenyMax. So they make about as many calls a second.
	longWaiting, longDenyMax = 1000, 10 * time.Second
	// AwayMax bounds how long a client is sent to another node.
	AwayMax = 10 * time.Second

	clientPrefix = "client-"
)

// ClientName returns the name of a requester that is a client.
func ClientName(id uint64) string { return fmt.Sprintf("%s%016x", clientPrefix, id) }

// isClient says whether a name is one of ClientName. The name of a node may begin like that too.
func isClient(name string) bool {
	digits, ok := strings.CutPrefix(name, clientPrefix)
	return ok && len(digits) == 16 && strings.Trim(digits, "0123456789abcdef") == ""
}

// client is what a lender knows of a requester that is a client.
type client struct {
	turn     bucket.Instant // before then it is denied, whatever the bucket holds; 0 is none
	turnCost int64          // for this cost and higher ones
	home     string         // the node that it was sent to, until it calls again
}

// checkInTurn is check for a client.
func (l *Lender) checkInTurn(g *bucket.Group, now bucket.Instant, r *requester, cost int64, a *Answered) {
	l.called(now, r)
	if l.isEarly(now, r, cost) {
		l.Refill(g, now)
		a.Deny = Deny{For: time.Duration(r.client.turn - now), Cost: r.client.turnCost}
		if a.Decision, a.Which = g.Look(now, cost); a.Decision.Allowed {
			a.Decision.Allowed, a.Decision.RetryAfter = false, a.Deny.For
		}
		return
	}
	if l.check(g, now, r, cost, nil, a); a.Decision.Allowed {
		l.takeTurn(g, now, r, cost, a)
	}
	if a.Deny.For > 0 { // its clock may be faster
		r.client.turn, r.client.turnCost = now+bucket.Instant(a.Deny.For-a.Deny.For/burnSlack), cost
	}
	r.patience = a.Deny.For + Idle // it may ask only once or twice a second
}

// called counts a call of a client.
func (l *Lender) called(now bucket.Instant, r *requester) {
	l.calls.add(now, 0)
	r.client.home = ""
}

// isEarly says whether a client comes before its turn.
func (l *Lender) isEarly(now bucket.Instant, r *requester, cost int64) bool {
	return ahead(now, r.client.turn) && cost >= r.client.turnCost && !l.recall.on(now) && l.active(now, r) > 0
}

// takeTurn tells a client that was served from a nearly empty bucket when its share has paid for that. Its lease is not paid for the same time.
func (l *Lender) takeTurn(g *bucket.Group, now bucket.Instant, r *requester, cost int64, a *Answered) {
	rate := perSecond(g.Limits[a.Which])
	if float64(a.Decision.Remaining) >= tokensIn(rate, l.terms.Pace) || l.active(now, r) == 0 {
		return
	}
	seconds := min(float64(cost)/l.share(now, r, rate, math.Inf(1)), l.denyMax(r).Seconds())
	a.Deny = Deny{For: time.Duration(seconds * float64(time.Second)), Cost: cost}
	r.granted = min(max(r.granted, now-bucket.Instant(2*l.terms.Pace)), now) + bucket.Instant(a.Deny.For)
	if l.crowd != nil {
		a.Deny.For = l.crowd.stagger(a.Deny.For)
	}
}

// denyMax returns how long a denial of a requester may last.
func (l *Lender) denyMax(r *requester) time.Duration {
	if r.client == nil || l.crowd == nil {
		return DenyMax
	}
	return min(max(DenyMax*time.Duration(len(l.crowd.demands))/longWaiting, DenyMax), longDenyMax)
}

// mayHold returns how many more tokens a client may have. It goes by the ledger, so a client that reports nothing gets nothing more.
func (l *Lender) mayHold(now bucket.Instant, r *requester) int64 {
	most := clientParts*l.terms.Lendable()/int64(l.active(now, r)+1) + 1
	return max(most-l.Held(r.name), 0)
}

// SendAway returns for how long a client is to ask the node home instead of the owner, or 0. Call it after Check. That node gets the client's share
// meanwhile.
func (l *Lender) SendAway(now bucket.Instant, who, home string) time.Duration {
	r := l.known(who)
	if l.crowd == nil || r == nil || r.client == nil || l.worth(r) || l.calls.at(now).Checks <= crowdedCalls {
		return 0
	}
	l.crowd.sent++
	r.client.home, r.patience = home, AwayMax-scatter(l.crowd.sent, AwayMax/2)
	return r.patience
}

// worth says whether a requester gets leases.
func (l *Lender) worth(r *requester) bool { return l.terms.worthFor(r.client != nil, r.demand) }

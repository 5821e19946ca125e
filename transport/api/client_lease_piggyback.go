package api

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/lending"
)

// When a lease entry cannot decide a check, a lease request is piggybacked on the forwarded check.
// This identifies the client to the owner, which schedules the client's next turn, and it spares a
// slow client any separate lease calls. A node other than the owner decides the check as usual.

// piggybackBytes is an upper bound on the size of a piggybacked request, excluding its check.
const piggybackBytes = 512

// addPiggybacks adds the lease requests for the checks in batch to in, and returns the checks that
// got one.
func addPiggybacks(in *drosselv1.CheckBatchRequest, batch []*pendingCheck) (checks []*pendingCheck) {
	for i, pc := range batch {
		if pc.entry == nil {
			continue
		}
		if r := pc.entry.piggybackRequest(pc); r != nil {
			r.Turn.Check = uint32(i)
			in.Leases, checks = append(in.Leases, r), append(checks, pc)
		}
	}
	return checks
}

// piggybackRequest returns the lease request to send with pc, or nil if the entry has ended.
func (entry *leaseEntry) piggybackRequest(pc *pendingCheck) *drosselv1.LeaseRequest {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	if entry.ended {
		return nil
	}
	pc.sentAt = entry.clock.now()
	demand := entry.borrower.Demand(pc.sentAt)
	out := entry.reportLocked(pc.sentAt)
	out.Check = pc.msg
	out.Turn = &drosselv1.LeaseRequest_Turn{
		TokensPerSecond: demand.Tokens, ChecksPerSecond: demand.Checks, Home: entry.home.name,
	}
	return out
}

// deliverPiggybackGrants passes the grants in out to the lease entries of checks, which is the
// result of addPiggybacks.
func (c *Client) deliverPiggybackGrants(
	e *endpoint, checks []*pendingCheck, in *drosselv1.CheckBatchRequest, out *drosselv1.CheckBatchResponse,
) {
	for i, pc := range checks {
		d, err := resultFromProto(out.GetResults()[in.Leases[i].Turn.Check]) // on error d is zero, and is ignored
		if errors.Is(err, policy.ErrUnavailable) {
			continue // a node that is starting or stopping grants nothing, which is no refusal
		}
		var g lending.Grant // a node without leases sends no grants, which counts as a refusal
		if len(out.GetGrants()) == len(checks) {
			g = grantFromProto(out.GetGrants()[i])
		}
		c.mu.Lock()
		e.node = out.GetNode()
		owner, nextHome := c.endpointNumberLocked(g.Owner), c.pickHomeLocked(g.Owner)
		c.mu.Unlock()
		pc.entry.handlePiggybackGrant(pc, &g, &d, owner, nextHome)
	}
}

// A homeNode is the node that a client uses for a key while the key's owner is overloaded with
// calls. The zero value means none.
type homeNode struct {
	name     string
	endpoint uint16
}

// pickHomeLocked returns a random healthy node other than the owner.
func (c *Client) pickHomeLocked(owner string) (found homeNode) {
	n := 0
	for _, e := range c.endpoints {
		if e.isHealthy() && e.node != "" && e.node != owner {
			n++
			if rand.IntN(n) == 0 {
				found = homeNode{e.node, e.number}
			}
		}
	}
	return found
}

// handlePiggybackGrant processes the decision of a forwarded check, and the grant for its
// piggybacked request. next is the home node to offer with the next request.
func (entry *leaseEntry) handlePiggybackGrant(
	pc *pendingCheck, g *lending.Grant, d *policy.Decision, owner uint16, next homeNode,
) {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	now := entry.clock.now()
	if entry.ended {
		return
	}
	if !g.Confirmed || !entry.updateTermsLocked(now, pc.sentAt, g) {
		entry.ended, entry.quietUntil = true, now+refusalBackoff
		return
	}
	if g.Turn != nil || entry.borrower.Lease(now) == (lease.ID{}) { // only the owner can confirm a lease
		entry.confirmedAt = max(entry.confirmedAt, pc.sentAt)
	}
	if g.Turn != nil && g.Turn.Away > 0 {
		entry.awayUntil = now + bucket.Instant(min(g.Turn.Away, lease.AwayMax))
	} else if now >= entry.awayUntil {
		entry.home = next
	}
	entry.owner.Store(uint32(owner))
	entry.observeDecisionLocked(now, max(pc.msg.GetCost(), 1), d, g.Turn)
}

// endpoint returns the number of the endpoint for the entry's checks, or 0 for any. If ok is false,
// the entry has no preference and normal routing applies.
func (entry *leaseEntry) endpoint() (number uint16, ok bool) {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	if entry.clock.now() < entry.awayUntil {
		return entry.home.endpoint, !entry.ended
	}
	return uint16(entry.owner.Load()), !entry.ended && entry.terms != nil
}

// maxDenialCache is the longest time that a denial is repeated locally if the owner has not
// scheduled a turn. It is short because a refund may free tokens before RetryAfter.
const maxDenialCache = 100 * time.Millisecond

// observeDecisionLocked updates the entry with a node's decision of its check. turn may be nil.
func (entry *leaseEntry) observeDecisionLocked(now bucket.Instant, cost int64, d *policy.Decision, turn *lending.NextTurn) {
	if d.Degraded || d.DecidedBy != policy.Owner && d.DecidedBy != policy.Lease && d.DecidedBy != policy.DenyLease {
		return
	}
	which := slices.IndexFunc(entry.terms.Decisions, func(limit policy.Decision) bool {
		return limit.Policy == d.Policy && limit.LimitName == d.LimitName && limit.Limit == d.Limit
	})
	if which < 0 {
		return
	}
	var deny lease.Deny
	if !d.Allowed && !d.Never {
		deny = lease.Deny{For: min(d.RetryAfter-entry.roundTrip, maxDenialCache), Cost: cost}
		entry.denial, entry.denialExpiry = d.Denial, now+denialIDTTL
	}
	if turn != nil && !d.Never {
		deny, entry.nextTurnAt = turn.Deny, now+bucket.Instant(turn.Deny.For)
		if now < entry.denialExpiry { // keep the denial ID until the turn
			entry.denialExpiry = max(entry.denialExpiry, entry.nextTurnAt)
		}
	}
	observed := bucket.Decision{Allowed: d.Allowed, Remaining: d.Remaining, ResetAfter: d.ResetAfter}
	entry.borrower.Told(now, entry.terms.Limits, cost, observed, which, deny)
}

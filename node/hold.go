package node

import (
	"errors"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/central"
	"github.com/drossel-dev/drossel/node/internal/leasecache"
	"github.com/drossel-dev/drossel/node/internal/peers"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/transport"
)

// hold is a cost that is held and not taken yet, because other keys have to admit the same check as well. It says where the cost is held.
type hold struct {
	id    lease.HoldID
	life  time.Duration
	costs []int64 // of all limits

	at    heldAt
	ends  bucket.Instant  // it may be committed before that
	lease leasecache.Held // heldInLease
	owner *peers.Peer     // heldElsewhere
	taken *central.Hold   // heldInStore
	by    rules.Decider   // that has answered
	// unanswered is the request that Redis has not answered, if a fallback has admitted it in its place.
	unanswered *central.Unanswered
}

// heldAt says where a cost is held.
type heldAt uint8

const (
	heldNowhere   heldAt = iota // the limits have denied it, or a failure rule has allowed it
	heldHere                    // in a bucket that this node owns
	heldInLease                 // in tokens that the owner has lent this node
	heldElsewhere               // in a bucket of another owner
	heldInShare                 // in this node's share of the limits
	heldInStore                 // taken in Redis, and returned if the check is denied
)

// hold holds the costs of a request in a table of this node.
func (n *Node) hold(t *table.Table, at heldAt, g *table.Group, q *request, now bucket.Instant, costs []int64) (a bucket.Decision, which int, err error) {
	h := q.hold
	held, err := t.Hold(q.part, q.id, g, now, table.Asker{}, h.id, h.life, costs)
	if err == nil && held.Decision.Allowed {
		h.at, h.ends = at, now+bucket.Instant(held.Life)
		n.lines.Took(q.id, h.id.Number)
	}
	return held.Decision, held.Which, err
}

// heldBy notes the answer of an owner.
func (n *Node) heldBy(h *hold, l *peers.Peer, a *transport.Answer, sent bucket.Instant) {
	if !a.Decision.Allowed {
		return
	}
	h.at, h.owner, h.ends = heldElsewhere, l, sent+bucket.Instant(a.Life)
	switch a.By {
	case "":
	case n.name: // it was relayed back here
		h.at = heldHere
	default: // it was relayed
		h.owner = n.peers.ByID()[a.By]
	}
}

// stands says whether the hold may be committed at now.
func (h *hold) stands(now bucket.Instant) bool { return h.at == heldNowhere || now < h.ends }

// endHold spends what is held, or puts it back. It is false if the hold has ended meanwhile, so that the check must not be admitted.
func (n *Node) endHold(pl *rules.Plan, q *request, now bucket.Instant, commit bool) bool {
	if lost := q.hold.unanswered; lost != nil && commit && q.hold.at != heldNowhere {
		n.central.Charge(lost, q.hold.costs)
	} else {
		n.central.Drop(lost)
	}
	switch h := q.hold; h.at {
	case heldInStore:
		if !commit {
			n.central.Return(h.taken)
		}
	case heldHere:
		n.owned.EndHold(q.part, q.id, now, h.id, commit)
		n.lines.Freed(q.id)
	case heldElsewhere:
		if h.owner != nil {
			h.owner.EndHold(transport.HoldEnd{ID: q.id, Hold: h.id, Commit: commit})
		}
	case heldInShare:
		n.local.EndHold(q.part, q.id, now, h.id, commit)
		if commit {
			n.chargeLater(q.part, q.id, pl.Group, slices.Max(h.costs), h.costs...)
		}
	case heldInLease:
		return n.leases.End(&h.lease, now, commit)
	}
	return true
}

// hold answers the part of another node's check of several keys. ok is false if this node may not decide.
func (in *inbound) hold(c *transport.Check, part int, g *table.Group, now bucket.Instant) (a transport.Answer, ok bool) {
	costs := c.Costs
	if len(costs) == 0 {
		costs = slices.Repeat([]int64{c.Cost}, len(g.Limits()))
	}
	who := table.Asker{Name: in.from, Leases: c.Leases, Demand: c.Demand}
	held, err := in.node.owned.Hold(part, c.ID, g, now, who, c.Hold, c.Life, costs)
	a = transport.Answer{Number: c.Number, Which: uint8(held.Which), Decision: held.Decision}
	switch {
	case errors.Is(err, table.ErrClosed):
		return a, false
	case err != nil:
		in.fault(&a, err)
	case held.Decision.Allowed:
		a.Life = held.Life
		in.node.lines.Took(c.ID, c.Hold.Number)
	}
	a.Offer = c.Leases && held.Offer
	return a, true
}

// endHolds ends holds of another node.
func (in *inbound) endHolds(f *transport.HoldsFrame) {
	n := in.node
	now := n.clock.Now()
	for i := range f.Ends {
		e := &f.Ends[i]
		n.owned.EndHold(n.partitions.Partition(e.ID.Bytes()), e.ID, now, e.Hold, e.Commit)
		n.lines.Freed(e.ID)
	}
}

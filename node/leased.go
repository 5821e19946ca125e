package node

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/leasecache"
	"github.com/drossel-dev/drossel/node/internal/peers"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/transport"
)

// decideByLease decides a check with what the owner of the key has granted this node, if it can. If not, the check is ready to be forwarded.
func (n *Node) decideByLease(pl *rules.Plan, l *peers.Peer, q *request, now bucket.Instant, d *policy.Decision) bool {
	if !pl.Leased || q.inTurn || q.checkOnly || q.refund || q.booking != nil || stage(n.stage.Load()) != running || n.isClosed(pl) {
		return false
	}
	q.leases = true
	if n.leases.Len() == 0 {
		return false
	}
	costs, held := q.each, (*leasecache.Held)(nil)
	if q.hold != nil {
		costs, held = q.hold.costs, &q.hold.lease
	}
	a, which, verdict := n.leases.Check(l, &q.id, pl.Group, now, q.cost, costs, held, &q.demand)
	if held != nil && verdict == lease.Spent {
		q.hold.at, q.hold.ends = heldInLease, now+bucket.Instant(q.hold.life)
	}
	switch verdict {
	case lease.Forward:
		return false
	case lease.Spent:
		pl.Describe(d, a, which, policy.Lease, n.name)
		n.count(pl, q, true, rules.ByLease)
	default:
		pl.Describe(d, a, which, policy.DenyLease, n.name)
		n.count(pl, q, false, rules.ByDenyLease)
	}
	return true
}

// learnLease takes in what an owner has said about leases in its answer to a check.
func (n *Node) learnLease(pl *rules.Plan, l *peers.Peer, q *request, req *policy.Request, a *transport.Answer) {
	if !q.leases {
		return
	}
	leases := n.leases
	key := leasecache.Key{ID: q.id, Partition: q.part, Group: pl.Group}
	if !leases.Learn(l, &key, q.cost, a) {
		leases.Add(l, &key, q.cost, a, leasecache.About{Policy: pl.Name, Text: clip(pl.Policy.KeyText(req)), Inline: pl.Inline})
	}
}

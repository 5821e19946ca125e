package engine

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/exhausted"
)

// knownLevels keeps fallbacks from giving a new burst to keys that were just denied. See package exhausted.
type knownLevels struct {
	exhausted.Cache
	cl *cluster.Cluster
}

// observe notes a decision of the owner, a deny lease or Redis.
func (n *knownLevels) observe(k *key, a bucket.Decision, limit int) {
	if !a.Allowed || n.MayHave(k.ID) {
		n.record(k, a, limit)
	}
}

func (n *knownLevels) record(k *key, a bucket.Decision, limit int) {
	switch {
	case n.cl.Dial == nil && !k.Plan.IsStrict(): // there is no owner to lose
	case k.withoutRedis: // this is the fallback's own bucket
	case k.shadow, k.passive: // these limits are not enforced
	case k.pause != 0, k.settled, k.Plan.Limits[limit].InFlight: // the answer has no level
	default:
		now := k.at
		if now == 0 || k.until != 0 { // the answer has taken time
			now = n.cl.Now()
		}
		n.Observe(k.ID, &k.Plan.Group.Limits()[limit], a, now)
	}
}

// take consumes the cost of k from this node's part of its known level. limit is -1 if none is known. If
// the request is denied afterwards, the caller must call giveBack.
func (n *knownLevels) take(k *key) (a bucket.Decision, limit int) {
	// Without Redis, an earlier call has consumed the cost.
	if k.withoutRedis || !n.MayHave(k.ID) {
		return bucket.Decision{Allowed: true}, -1
	}
	r := exhausted.Request{Nodes: 1, Look: k.op != opTake, Debit: k.isCharge()}
	if !k.Plan.IsStrict() { // there the nodes have one bucket instead of shares
		r.Nodes, r.Rank = n.cl.View().RankOf(k.ID)
	}
	for _, i := range k.Plan.Fallback.Local() {
		r.Limit = &k.Plan.Group.Limits()[i]
		r.Cost = k.CostOf(int(i))
		if a, known := n.Take(k.ID, r, n.cl.Now()); known {
			k.tookLevel = a.Allowed && !r.Look && !r.Debit
			return a, int(i)
		}
	}
	return bucket.Decision{Allowed: true}, -1
}

// giveBack undoes take, if that has consumed anything.
func (n *knownLevels) giveBack(k *key) {
	if !k.tookLevel {
		return
	}
	k.tookLevel = false
	for _, i := range k.Plan.Fallback.Local() {
		n.Return(k.ID, &k.Plan.Group.Limits()[i], k.CostOf(int(i)))
	}
}

package engine

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/fallback/exhausted"
	"github.com/drossel-dev/drossel/node/internal/engine/fallback/overflow"
	"github.com/drossel-dev/drossel/node/internal/engine/reservations"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/table"
)

// fallBack decides a key whose owner is unreachable, as on_unreachable says: fail open, fail
// closed, or use this node's share of the limit.
func (e *Engine) fallBack(k *key, d *policy.Decision) {
	pl := k.Plan
	// A cached override without a plan makes the key unlimited.
	if override, ok, err := e.CachedOverride(pl, k.ID); ok && override == nil && err == nil {
		e.admitUnlimited(k, d)
	} else if k.isCharge() {
		u := reservations.NewUpdate(&k.Key, k.booking)
		u.Store, u.Granted = nil, true // the owner gets it, even if Redis should decide
		u.Unbooked = pl.After
		u.Valid = max(u.Valid, lateChargeTTL)
		if pl.After && len(pl.Fallback.Local()) > 0 { // the share decides the key's next request
			e.askShare(k)
		}
		e.Reservations.Outbox.Deliver(u)
		k.decide(d, bucket.Decision{}, 0, policy.Local, rules.ByFallback, e.cl.Name)
	} else if left := k.knownPause(&e.Owner.Pauses.Known, e.cl.Now()); left > 0 {
		k.denyPaused(left, e.cl.Name, d)
	} else {
		e.askFallbacks(k, d)
	}
	d.Degraded = true
}

// askFallbacks applies on_unreachable to a key that is neither unlimited, paused nor a charge.
func (e *Engine) askFallbacks(k *key, d *policy.Decision) {
	a, limit, by, decided := k.Plan.Fail(k.Cost, k.Each, k.op == opRefund)
	switch {
	case k.waiver != nil && k.Cost == 0: // a limit that is off does not fail closed
		a, limit, by = bucket.Decision{Allowed: true}, k.Plan.Fallback.Least, policy.Timeout
	case decided: // it fails open or closed, and needs no share
	case k.booking != nil && k.booking.InFlight:
		a, limit = e.askSlotShare(k)
	case e.Backlogs.denies(k):
		a, limit, by = bucket.Decision{RetryAfter: rules.RetryUnreachable}, e.Backlogs.keptLimit(k.Plan), policy.Timeout
	default:
		if a, limit = e.askShare(k); a.Never() { // too large for the share, but the owner may admit it
			a.RetryAfter = rules.RetryUnreachable
		}
	}
	k.decide(d, a, limit, by, rules.ByFallback, e.cl.Name)
	if !k.shadow {
		e.counters.fallbacks[k.Plan.Limits[limit].OnUnreachable].Add(1)
	}
	if d.Allowed && !k.charged { // it has failed open
		k.keepLate()
	}
}

// askShare asks this node's shares of the limits, which start from the key's known level.
func (e *Engine) askShare(k *key) (a bucket.Decision, limit int) {
	// Both the known level and the share must admit. The answer describes the lower of the two.
	known, knownLimit := e.levels.take(k)
	if !known.Allowed {
		return known, knownLimit
	}
	a, limit = e.askShareTable(k)
	if !a.Allowed {
		e.levels.giveBack(k)
		e.shortenWait(k, &a)
	} else if knownLimit >= 0 && known.Remaining < a.Remaining {
		known.RetryAfter = a.RetryAfter // the wait of a pacer
		return known, knownLimit
	}
	return a, limit
}

// maxShareRetry is the longest wait in a denial by a share. It outlasts the takeover in a quiet cluster.
const maxShareRetry = 5 * time.Second

// shortenWait caps the times in a denial by this node's share. The share of a daily limit may need a day to
// refill, but the owner will be back in seconds, and may admit the request. A single node's share is the whole limit.
func (e *Engine) shortenWait(k *key, a *bucket.Decision) {
	if nodes, _ := e.cl.View().RankOf(k.ID); nodes == 1 {
		return
	}
	a.ResetAfter = min(a.ResetAfter, maxShareRetry)
	if !a.Never() {
		a.RetryAfter = min(a.RetryAfter, maxShareRetry)
	}
}

// askShareTable is askShare without the known level. It uses the overflow cache if the table of shares
// has no room.
func (e *Engine) askShareTable(k *key) (a bucket.Decision, limit int) {
	pl := k.Plan
	local := pl.Fallback.Local()
	now := e.cl.Now()
	if e.overflow.Has(k.ID, now) { // stay there, or a freed table slot would give the key a second share
		return e.askOverflow(k, now)
	}
	cost, each := pl.Fallback.Costs(k.Cost, k.Each)
	g, err := e.shareOf(k, cost, each)
	if err != nil {
		return e.askOverflow(k, now)
	}
	defer g.Release()
	var which int // an index into local
	switch h := k.hold; {
	case k.isCharge():
		err = e.shares.Debit(k.Partition, k.ID, g, now, cost, each...)
	case h != nil:
		if each == nil {
			each = h.costs[:len(local)]
		}
		held, failed := e.shares.Hold(k.Partition, k.ID, g, now, table.Asker{}, h.id, h.life, each)
		if a, which, err = held.Decision, held.Which, failed; err == nil && a.Allowed {
			h.place, h.expires = heldInShare, now+bucket.Instant(held.Life)
			e.Owner.Queues.Took(k.ID, h.id.Number)
		}
	case k.op != opTake: // nobody knows whether a refunded cost was taken from the share
		a, which, err = e.shares.Look(k.Partition, k.ID, g, now, cost, each...)
	default:
		a, which, err = e.shares.TakeEach(k.Partition, k.ID, g, now, cost, each)
		if k.charged = err == nil && a.Allowed; k.charged && k.booking == nil { // the outbox delivers a booking
			e.Debts.Add(k.Partition, k.ID, pl.Group, k.Cost, k.Each)
		}
	}
	if err != nil {
		return e.askOverflow(k, now)
	}
	return a, int(local[which])
}

// shareOf returns this node's shares of a key's limits. The caller must release the group.
func (e *Engine) shareOf(k *key, cost int64, each []int64) (*table.Group, error) {
	v := e.cl.View()
	nodes, rank := v.RankOf(k.ID)
	if v.Fleet > 0 {
		return k.Plan.FleetShare(nodes, rank, cost, each)
	}
	return k.Plan.Share(nodes, rank)
}

// askOverflow is askShare for a key that has no room in the table of shares.
func (e *Engine) askOverflow(k *key, now bucket.Instant) (bucket.Decision, int) {
	pl := k.Plan
	r := overflow.Request{
		ID: k.ID, Limits: pl.ShareLimits(e.cl.View().RankOf(k.ID)), Now: now, Wall: e.shares.Wall(),
		Look: k.hold == nil && k.op != opTake, Debit: k.isCharge(),
	}
	r.Cost, r.Each = pl.Fallback.Costs(k.Cost, k.Each)
	if v := e.cl.View(); v.Fleet > 0 {
		nodes, rank := v.RankOf(k.ID)
		r.Limits = pl.FleetShareLimits(nodes, rank, r.Cost, r.Each)
	}
	a, which := e.overflow.Ask(r)
	switch h := k.hold; {
	case !a.Allowed || r.Look || r.Debit: // nothing was consumed, or the outbox delivers the charge
	case h != nil:
		h.place, h.expires = heldInOverflow, now+bucket.Instant(h.life)
		e.Owner.Queues.Took(k.ID, h.id.Number)
	default:
		k.charged = true
		if k.booking == nil {
			e.Debts.Add(k.Partition, k.ID, pl.Group, k.Cost, k.Each)
		}
	}
	return a, int(pl.Fallback.Local()[which])
}

// askSlotShare claims a slot from this node's share of a concurrency limit. The slots that the node
// is already renewing count against that share.
func (e *Engine) askSlotShare(k *key) (a bucket.Decision, limit int) {
	share, limit := k.Plan.SlotShare(e.cl.View(), k.ID, k.Each)
	held, ok := e.Reservations.Outbox.ClaimSlot(k.ID, k.booking.Number, share)
	if !ok {
		return bucket.Decision{RetryAfter: rules.RetryUnreachable}, limit
	}
	k.claims++
	return bucket.Decision{Allowed: true, Remaining: share - held}, limit
}

// knownLevels keeps fallbacks from giving a new burst to keys that were just denied. See package exhausted.
type knownLevels struct {
	exhausted.Cache
	cl *cluster.Cluster
}

// observe notes a decision of the owner, a deny lease or Redis.
func (n *knownLevels) observe(k *key, a bucket.Decision, limit int) {
	// Only a denial adds a key. An admission updates one that may be known already.
	if !a.Allowed || n.MayHave(k.ID) {
		n.record(k, a, limit)
	}
}

// record stores the level of an answer, if a later fallback could start from it.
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
	if !k.Plan.IsStrict() { // the fallback of a strict limit is one bucket at the owner, not a share per node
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

// ResetFallback drops the usage that this node's fallback and samplers have counted for a bucket. tag
// selects one limit, or is bucket.AllLimits. If the bucket is that of a ban, the node forgets the ban.
func (e *Engine) ResetFallback(part int, id bucket.ID, tag uint64, now bucket.Instant) {
	e.Debts.Forgive(part, id, tag)
	if tag == bucket.AllLimits {
		e.Rules.Load().ForgetSamples(id)
	}
	e.bans.cache.Forget(id)
	e.overflow.Forget(id, tag, now)
	_, _ = e.shares.Reset(part, id, table.Reset{Tag: tag, Force: true}, now) // its partitions are never closed
}

package engine

import (
	"context"
	"errors"
	"time"

	"github.com/dchest/siphash"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/queues"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// A waiter is a request in the queue of one of its keys.
type waiter struct {
	*leg
	deadline   time.Duration // on the timer clock
	laterWait  time.Duration // how long it may wait in the queues after this one
	waited     time.Duration
	crowded    bool // other requests wait too
	unanswered bool // no owner answered
}

// kind returns what the leg waits for: a protected backend, a slot, or tokens.
func (l *leg) kind() protocol.QueueKind {
	switch {
	case l.Plan.Protects:
		return protocol.ForBackend
	case l.part >= rules.InFlight:
		return protocol.ForPlace
	}
	return protocol.ForTokens
}

// useTurn returns the number of the leg's turn on the first call, and 0 afterwards. The hold or
// booking carries that number, which tells the owner that the turn was used.
func (l *leg) useTurn() uint64 {
	if l.turn == l.usedTurn {
		return 0
	}
	l.usedTurn = l.turn
	return l.turn
}

// takeTurn waits for a turn, if one is needed. If it reports false, the leg has the denial.
func (w *wait) takeTurn(ctx context.Context, q *waiter) (ok bool, err error) {
	if !q.Plan.Protects {
		if q.conditional || w.isUncontended(q) || q.Plan.Off().All {
			return true, nil
		}
		if err := w.applyAnyOverride(ctx, q.leg); err != nil || q.unlimited {
			return true, err
		}
	}
	r, begun := w.request(q), w.cl.Elapsed()
	// The cost can never fit, so waiting is useless. The limit itself will deny it.
	if !q.Plan.Protects && q.Plan.Never(0, r.Costs) >= 0 {
		w.tooLarge = true
		return true, nil
	}
	if l, watch := q.leg, &w.waiting; !l.shadow && !l.Plan.Protects {
		r.Outdated = func() bool { return l.Plan.Off().All || watch.isOutdated(ctx, l) }
	}
	q.queued = true
	turn, answered, err := w.Queues.Wait(ctx, r, w.since, q.deadline)
	// An ordinary round trip to the owner does not count as waiting.
	if took := w.cl.Elapsed() - begun; turn.Queued || !answered && took > w.cl.Deadline {
		w.delayed, q.waited = true, q.waited+took
	}
	// The owner of the slots does not know the override, so it may have refused by an old limit.
	refusedSlot := turn.Verdict == protocol.TurnRefused && q.part == rules.InFlight && r.Outdated != nil
	if errors.Is(err, queues.ErrOutdated) || refusedSlot && r.Outdated() {
		return w.takeTurn(ctx, q)
	}
	if err != nil {
		return false, err
	}
	q.crowded = turn.Crowded
	q.unanswered = !answered
	if turn.Verdict == protocol.TurnGiven {
		q.turn = r.Number
	}
	if turn.Verdict == protocol.TurnRefused || q.Plan.Protects {
		w.describeTurn(q, &turn)
	}
	return turn.Verdict != protocol.TurnRefused || q.shadow, nil
}

// isUncontended reports whether a waiter needs no turn, because its key has just had plenty left.
func (w *wait) isUncontended(q *waiter) bool {
	return !q.Plan.Protects && w.Queues.Uncontended(q.ID, w.cl.Elapsed()) && !w.mayReachReserve(q)
}

// skipQueues makes the waiters conditional, if none is expected to need its queue. Where a key has no
// queue, a new one would grant exactly what the limits admit.
func (w *wait) skipQueues() {
	if !w.cl.Finalized(cluster.Version8) {
		return
	}
	for i := range w.waiters {
		q := &w.waiters[i]
		q.mayQueueUntil = q.deadline
		if q.conditional = !w.isUncontended(q); q.conditional && w.needsQueue(q) {
			w.legs.dropConditions()
			return
		}
	}
}

// needsQueue reports whether a waiter has to ask for a turn, even if nobody else waits.
func (w *wait) needsQueue(q *waiter) bool {
	if q.Plan.Protects || q.Plan.IsStrict() || q.shadow || w.Queues.Contended(q.ID, w.cl.Elapsed()) {
		return true
	}
	if standing := q.Plan.Policy.Standing(&q.req); standing.Shared && standing.KeepBack > 0 {
		return true
	}
	// Only in the queue does a request wait for a takeover.
	v := w.cl.View()
	link := v.Link(q.Partition)
	return !v.Owns(q.Partition) && (link == nil || !link.IsUp())
}

// endSkipping undoes skipQueues, and reports whether a key has turned out to need its queue.
func (w *wait) endSkipping() (mustQueue bool) {
	for i := range w.waiters {
		if q := &w.waiters[i]; q.conditional && !q.d.Allowed {
			w.Queues.SetContended(q.ID, w.cl.Elapsed())
			mustQueue = true
		}
	}
	w.legs.dropConditions()
	return mustQueue
}

// cost returns what the request costs one limit of a key. A group may have the same key more than once.
func (w *wait) cost(id bucket.ID, limit int) (sum int64) {
	for i := range w.waiters {
		if q := &w.waiters[i]; q.ID == id {
			sum += min(q.CostOf(limit), bucket.MaxTokens-sum)
		}
	}
	return sum
}

// mayReachReserve reports whether the request could use tokens that keep_back reserves for higher tiers,
// even at an uncontended key, whose buckets are at least half full.
func (w *wait) mayReachReserve(q *waiter) bool {
	reserve := q.Plan.Policy.Standing(&q.req).KeepBack
	for i := 0; reserve > 0 && i < len(q.Plan.Limits); i++ {
		l := &q.Plan.Limits[i]
		if l.Algorithm == bucket.TokenBucket && float64(w.cost(q.ID, i)) > (0.5-reserve)*float64(l.Burst) {
			return true
		}
	}
	return false
}

// request returns the queue request of a waiter.
func (w *wait) request(q *waiter) *queues.Request {
	r := queues.NewRequest(q.Plan, q.ID, w.life)
	r.Kind = q.kind()
	r.Costs = make([]int64, len(q.Plan.Limits))
	r.Shadow = q.shadow
	r.HasID = q.req.ID != ""
	off := q.Plan.Off()
	for i := range r.Costs {
		if q.Plan.Protects || !off.Has(i) { // the request waits only for the limits that stay on
			r.Costs[i] = w.cost(q.ID, i)
		}
	}
	if !q.Plan.Protects {
		// The turn must last through the later queues, and until the limits have been asked.
		r.Life = q.laterWait + min(w.cl.Deadline, time.Second) + holdSlack
	}
	if w.number != 0 {
		r.Booking = w.number ^ q.ID.Lo
	}
	var buf [128]byte
	p, secret := q.Plan.Policy, w.cl.Secrets.Reservations
	standing := p.Standing(&q.req)
	r.Tier = standing.Tier
	r.Weight = standing.Weight
	r.KeepBack = standing.KeepBack
	r.Shared = standing.Shared
	r.Flow = siphash.Hash(^secret[0], secret[1], p.AppendFlow(buf[:0], &q.req))
	return r
}

// describeTurn fills in the decision of a leg that is decided by its queue alone.
func (w *wait) describeTurn(q *waiter, turn *protocol.Turn) {
	v := w.cl.View()
	by := policy.Owner
	node := w.cl.Name
	switch owner := v.Owner(q.Partition); {
	case q.unanswered:
		q.by, by = rules.ByFallback, policy.Local
		w.counters.fallbacks[q.Plan.Limits[0].OnUnreachable].Add(1)
	case owner >= 0 && owner != v.Self:
		q.by, node = rules.ByPeer, v.Names[owner]
	default:
		q.by = rules.ByOwner
	}
	if turn.Verdict == protocol.TurnGiven && turn.Refusal == 0 { // a backend's load means nothing to callers
		q.admitUnchecked()
		q.d.Degraded = q.unanswered
		q.d.DecidedBy = by
		q.d.Policy = q.Plan.Name
		q.d.Node = node
		q.unlimited = true
		return
	}
	a := bucket.Decision{Remaining: turn.Remaining, RetryAfter: turn.RetryAfter, ResetAfter: turn.ResetAfter}
	limit := min(int(turn.Which), len(q.Plan.Limits)-1)
	if !q.unanswered && !q.Plan.Protects && reportsLevel(turn) {
		w.levels.observe(&q.key, a, limit)
	}
	q.Plan.Describe(&q.d, a, limit, by, node)
	q.d.Degraded, q.unlimited = q.unanswered, q.shadow
	if !q.shadow {
		q.d.Refusal = policy.Refusal(turn.Refusal)
	}
	if q.Plan.Protects {
		q.d.Limit = turn.Learned.Limit
	}
}

// reportsLevel reports whether a queue has refused a request because a limit has no tokens for it.
func reportsLevel(turn *protocol.Turn) bool {
	refusal := policy.Refusal(turn.Refusal)
	return turn.ResetAfter > 0 && refusal != policy.Paused && refusal != policy.KeptBack
}

// headroom is how many more requests of the same cost must fit for a key to be uncontended.
const headroom = 32

// hasHeadroom reports whether the decision shows that the key is uncontended. A token bucket must
// also be half full, not counting what keep_back reserves.
func (q *waiter) hasHeadroom() bool {
	d, limit := &q.d, q.Plan.LimitNamed(q.d.LimitName)
	showsLevel := d.Allowed && !d.Degraded && limit >= 0
	if !showsLevel || q.crowded || d.Remaining*q.Plan.Scale(limit)/headroom < q.CostOf(limit) {
		return false
	}
	return q.Plan.Limits[limit].Algorithm != bucket.TokenBucket ||
		2*float64(d.Remaining) >= float64(d.Limit)*(1+q.Plan.Policy.Standing(&q.req).KeepBack)
}

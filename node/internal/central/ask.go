package central

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/redis"
)

// Unanswered is the error of Decide if the store could not be asked, or has not answered in time. Its take may have been done, or may still
// be done later. The caller must pass it either to Charge or to Drop.
type Unanswered struct {
	limits *Limits
	shard  shard
	number uint64 // of the take; 0 if the store has certainly done nothing
}

// Error says what has happened.
func (*Unanswered) Error() string { return "the central store has not answered" }

// Cached decides a request without the store, if it can: by prefetched tokens, or by repeating a denial of the last second. It does not wait. It
// fills in res instead of returning it, because copying took a fifth of such a check.
func (c *Central) Cached(l *Limits, r *Request, res *Result) bool {
	if r.spends(l) {
		return c.spend(l, r, res)
	}
	if r.Refund || l.neverFits(r) { // the store has another answer to these
		return false
	}
	return c.denials.find(l, r.ID, r.Cost, r.Costs, c.clock.Now(), res)
}

// Decide asks the store, for a request that Cached has not decided. The error is an *Unanswered, that of ctx, or wraps policy.ErrInvalid if the
// policy has no refunds.
func (c *Central) Decide(ctx context.Context, l *Limits, r *Request) (res Result, err error) {
	first := 0
	if len(l.shards) > 1 {
		if first = rand.IntN(len(l.shards)); r.Once != 0 { // a repetition has to find its number
			first = int(r.Once % uint64(len(l.shards)))
		}
	}
	s := l.shard(r.ID, first)
	patience := min(r.Patience, c.cfg.Patience)
	if c.store == nil || patience <= 0 {
		return Result{}, &Unanswered{limits: l, shard: s}
	}
	asking, done := context.WithTimeout(ctx, patience)
	defer done()
	if r.Refund {
		return c.refund(asking, l, r, s)
	}
	if r.MayPrefetch && r.spends(l) {
		if c.spendOrFetch(asking, l, r, s, &res) || !l.neverFits(r) && c.denials.find(l, r.ID, r.Cost, nil, c.clock.Now(), &res) {
			return res, nil
		}
	}
	res, lost := c.askShards(asking, l, r, first, patience < c.cfg.Patience*hasteBelow/16)
	switch {
	case lost == nil:
		return res, nil
	case ctx.Err() != nil:
		c.Drop(lost)
		return Result{}, ctx.Err()
	}
	return Result{}, lost
}

// hasteBelow is below how many sixteenths of the full patience a caller is in haste, which says nothing about the store. One that has only spent
// some of it before it came here is not.
const hasteBelow = 15

// askShards asks for one shard of the key after the other, until one allows the request. Most keys have only one.
func (c *Central) askShards(ctx context.Context, l *Limits, r *Request, first int, hasty bool) (res Result, lost *Unanswered) {
	shards := max(1, len(l.shards))
	if l.neverFits(r) { // all shards would answer the same
		shards = 1
	}
	costs := r.costs(l)
	var sum shardSum
	for i := range shards {
		s := l.shard(r.ID, first+i)
		if shards > 1 {
			now := c.clock.Now()
			if c.denials.find(l, s.id, r.Cost, r.Costs, now, &res) {
				sum.add(answer{redis.Reply{Decision: res.Decision, Which: res.Which}, now})
				continue
			}
		}
		a, number, err := c.ask(ctx, l, r, s, costs, 0, hasty)
		if err != nil {
			return Result{}, &Unanswered{l, s, number}
		}
		if a.Decision.Allowed && !r.Look {
			res := Result{Decision: l.inAll(a), Which: a.Which}
			if r.Hold > 0 {
				res.Hold = &Hold{
					limits: l, shard: s, costs: costs, taken: a.At, hold: r.Hold, Until: a.sent + bucket.Instant(r.Hold),
				}
			}
			return res, nil
		}
		sum.add(a)
	}
	if !sum.decision.Allowed && shards > 1 {
		c.denials.learn(l, r.ID, r.Cost, r.Costs, sum.sent, sum.decision, sum.which)
	}
	return Result{Decision: sum.decision, Which: sum.which}, nil
}

// answer is what the store has answered to a request that was sent at an instant of the decision clock.
type answer struct {
	redis.Reply
	sent bucket.Instant
}

// ask asks the store for one shard. What is taken is prefetched for the time of chunk, if that is not 0. If it is unknown whether a take was
// done, the error comes with its number, which is still open.
func (c *Central) ask(ctx context.Context, l *Limits, r *Request, s shard, costs []int64, chunk time.Duration, hasty bool) (a answer, number uint64, err error) {
	a.sent = c.clock.Now()
	ask := redis.Ask{
		Do: redis.Look, Policy: l.policy, ID: s.id, Limits: s.limits, Costs: costs, Chunk: chunk, Hold: r.Hold, Hasty: hasty,
		Approximate: l.how.Approximate, Replicas: l.how.WaitReplicas, Patience: c.cfg.Patience,
	}
	if !r.Look {
		ask.Do, ask.Op = redis.Take, c.requests.begin(s.id)
	}
	if a.Reply, err = c.store.Ask(ctx, &ask); err == nil {
		if c.requests.end(s.id, ask.Op.Number); !a.Decision.Allowed {
			c.denials.learn(l, s.id, slices.Max(costs), r.Costs, a.sent, a.Decision, a.Which)
		} else if !r.Look {
			c.denials.drop(s.id)
		}
		return a, 0, nil
	}
	if r.Look || errors.Is(err, redis.ErrNotDone) {
		c.requests.end(s.id, ask.Op.Number)
		return a, 0, err
	}
	return a, ask.Op.Number, err
}

// refund gives the cost back, to one shard if the key has several. A refund that is not answered is not repeated: it may have been done.
func (c *Central) refund(ctx context.Context, l *Limits, r *Request, s shard) (Result, error) {
	if err := l.CheckRefund(); err != nil {
		return Result{}, err
	}
	defer c.denials.drop(r.ID)
	defer c.denials.drop(s.id)
	a, err := c.store.Ask(ctx, &redis.Ask{
		Do: redis.Refund, Policy: l.policy, ID: s.id, Limits: s.limits, Costs: r.costs(l), Ago: r.Ago, Once: r.Once,
		Patience: c.cfg.Patience,
	})
	if err != nil {
		return Result{}, &Unanswered{limits: l, shard: s}
	}
	return Result{Decision: a.Decision, Which: a.Which, Forgotten: a.Forgotten}, nil
}

// CheckRefund returns an error that wraps policy.ErrInvalid if the limits have no refunds.
func (l *Limits) CheckRefund() error {
	if l.how.Approximate {
		return fmt.Errorf("%w: policy %s counts approximately (store: approximate), and can't give back", policy.ErrInvalid, l.policy)
	}
	isWindow := func(l bucket.Limit) bool { return l.Algorithm != bucket.TokenBucket }
	if l.how.Prefetch > 1 && slices.ContainsFunc(l.all, isWindow) { // prefetched tokens of a window would come back twice
		return fmt.Errorf("%w: policy %s has prefetch and a window, and the store does not record which tokens of a window were "+
			"prefetched: it can't give back", policy.ErrInvalid, l.policy)
	}
	return nil
}

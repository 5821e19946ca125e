package admin

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/apikeys"
	"github.com/drossel-dev/drossel/node/internal/central"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/transport"
)

const (
	// ownerTimeout bounds the wait for unreachable owners, for all keys together.
	ownerTimeout = 4 * time.Second
	// maxIDsPerCall bounds the IDs in one countsRequest. Each takes about 60 bytes.
	maxIDsPerCall = 4000
	// redisConcurrency is how many keys are erased from Redis at the same time.
	redisConcurrency = 16
)

var forgetCounts = cluster.Call[countsRequest, countsReply]{Method: transport.ForgetCounts}

type countsRequest struct {
	IDs    []bucket.ID // of buckets
	Stored []bucket.ID // of groups in Redis
	DryRun bool
}

// A countsReply has one element for each of the request's IDs.
type countsReply struct {
	Done    []bool // this node owns the bucket and has erased it
	Counted []bool // the bucket had usage
}

// A countEraser erases the usage of keys, which is stored under their hashes: in the owner's bucket,
// which replicas and disks follow; in Redis for strict limits; and for a while on any node that has
// used a fallback. So all members are asked, and the owner among them confirms.
type countEraser struct {
	cl           *cluster.Cluster
	rules        *rules.Active
	owned        *table.Table
	central      *central.Central
	parts        Partitions
	dropFallback func(partition int, id bucket.ID, now bucket.Instant)
}

func newCountEraser(cl *cluster.Cluster, cfg Config) *countEraser {
	c := &countEraser{
		cl: cl, rules: cfg.Rules, owned: cfg.Owned, central: cfg.Central, parts: cfg.Partitions,
		dropFallback: cfg.DropFallback,
	}
	forgetCounts.Handle(&cl.Mux, c.serve)
	return c
}

// locations are the places where a key may have been counted.
type locations struct {
	buckets []bucket.ID
	redis   []redisGroup
}

type redisGroup struct {
	id     bucket.ID
	limits *central.Limits
}

// locate covers the policy's limits, its shadow limits, and limits that requests carry. The policy may
// have been deleted, or be only a name in such requests.
func (c *countEraser) locate(set *rules.Set, req *policy.Request) (loc locations, err error) {
	rule, err := set.Rule(req.Policy)
	if err != nil {
		for _, key := range policy.FormerKeys(req) {
			loc.buckets = append(loc.buckets, c.bucketsOf(key)...)
		}
		return loc, nil
	}
	keys, err := apikeys.Spellings(rule.Policy, req)
	for _, key := range keys {
		ids := c.bucketsOf(key)
		loc.add(rule, ids)
		if rule.Policy.HasAPIKey() && !c.cl.FinalizedAt().IsZero() {
			loc.add(rule, []bucket.ID{apikeys.LedgerID(c.cl, ids[0]), apikeys.LedgerID(c.cl, ids[1])})
		}
	}
	return loc, err
}

// add adds the buckets of one spelling, in the order of policy.AllKeys.
func (loc *locations) add(rule *rules.Rule, ids []bucket.ID) {
	loc.buckets = append(loc.buckets, ids...)
	for i, shadow := range []bool{false, true} {
		for _, limits := range rule.Central(shadow) {
			loc.redis = append(loc.redis, redisGroup{ids[i], limits})
		}
	}
}

func (c *countEraser) bucketsOf(key []byte) (ids []bucket.ID) {
	for _, variant := range policy.AllKeys(key) {
		ids = append(ids, c.cl.BucketID(variant))
	}
	return ids
}

// erase erases the usage of keys. It reports the results in f.Keys, which is in the same order.
func (c *countEraser) erase(ctx context.Context, keys []policy.Request, f *ForgottenKeys, dryRun bool) {
	set := c.rules.Load()
	all := make([]locations, len(keys))
	for i := range keys {
		var err error
		if all[i], err = c.locate(set, &keys[i]); err != nil {
			f.Keys[i].fail(err)
		}
	}
	c.eraseInRedis(ctx, all, f, dryRun)

	q := countsRequest{DryRun: dryRun}
	results, budget := make(map[bucket.ID]*ForgottenKey), ownerTimeout
	for i, loc := range all {
		for _, id := range loc.buckets {
			q.IDs, results[id] = append(q.IDs, id), &f.Keys[i]
		}
		for _, g := range loc.redis {
			q.Stored = append(q.Stored, g.limits.Shards(g.id)...)
		}
		if len(q.IDs)+len(q.Stored) >= maxIDsPerCall || i == len(all)-1 {
			budget = c.eraseOnMembers(ctx, q, results, budget)
			q = countsRequest{DryRun: dryRun}
		}
	}
}

func (c *countEraser) eraseInRedis(ctx context.Context, all []locations, f *ForgottenKeys, dryRun bool) {
	var wg sync.WaitGroup
	var unsupported sync.Once
	slots := make(chan struct{}, redisConcurrency)
	for i, loc := range all {
		if len(loc.redis) == 0 {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			for _, g := range loc.redis {
				switch counted, err := c.central.ForgetStored(ctx, g.limits, g.id, dryRun); {
				case errors.Is(err, central.ErrCannotForget):
					unsupported.Do(func() { f.Stays = append(f.Stays, err.Error()) })
				case err != nil:
					f.Keys[i].fail(fmt.Errorf("the counts in Redis were not erased: %w", err))
				case counted:
					f.Keys[i].Counted = true
				}
			}
		})
	}
	wg.Wait()
}

// eraseOnMembers sends q to all members, and retries the IDs that no owner has confirmed until budget
// is spent. It returns the remaining budget; an attempt that completes the request is not charged.
func (c *countEraser) eraseOnMembers(
	ctx context.Context, q countsRequest, results map[bucket.ID]*ForgottenKey, budget time.Duration,
) time.Duration {
	cause := fmt.Errorf("%w: the key has no owner, or its owner is unreachable: try again", policy.ErrUnavailable)
	for deadline := c.cl.Elapsed() + budget; ; {
		changed := c.cl.Changed()
		replies, errs := forgetCounts.Gather(ctx, c.cl, q)
		if q.IDs = mergeCounts(q.IDs, replies, results); len(q.IDs) == 0 {
			return budget
		}
		budget = deadline - c.cl.Elapsed()
		if id := olderMember(errs); id != "" {
			cause = fmt.Errorf("%s may own the key, but runs an older version that cannot erase counts: upgrade it", id)
			break
		}
		if budget <= 0 || c.cl.AwaitChange(ctx, changed, deadline) != nil {
			break
		}
	}
	for _, id := range q.IDs {
		results[id].fail(fmt.Errorf("the counts were not erased: %w", cause))
	}
	return budget
}

// mergeCounts notes in results which IDs had usage, and returns those that no owner has confirmed. It
// ignores malformed replies.
func mergeCounts(
	ids []bucket.ID, replies map[string]countsReply, results map[bucket.ID]*ForgottenKey,
) (pending []bucket.ID) {
	for i, id := range ids {
		confirmed := false
		for _, r := range replies {
			if len(r.Done) == len(ids) && len(r.Counted) == len(ids) && r.Done[i] {
				confirmed = true
				results[id].Counted = results[id].Counted || r.Counted[i]
			}
		}
		if !confirmed {
			pending = append(pending, id)
		}
	}
	return pending
}

// olderMember returns a member whose version lacks the call, or "".
func olderMember(errs map[string]error) string {
	for id, err := range errs {
		if errors.Is(err, cluster.ErrUnknownCall) {
			return id
		}
	}
	return ""
}

func (c *countEraser) serve(_ transport.Hello, q countsRequest) (countsReply, error) {
	reply := countsReply{Done: make([]bool, len(q.IDs)), Counted: make([]bool, len(q.IDs))}
	now := c.cl.Now()
	erase := c.owned.Forget
	if q.DryRun {
		erase = c.owned.Counts
	}
	for i, id := range q.IDs {
		part := c.cl.PartitionOf(id)
		if !q.DryRun {
			c.dropFallback(part, id, now)
			c.parts.NoteReset(part, id)
		}
		if c.cl.MayDecide(part, now) {
			counted, err := erase(part, id, now)
			reply.Done[i], reply.Counted[i] = err == nil, counted
		}
	}
	if !q.DryRun {
		for _, id := range q.Stored {
			c.central.Forget(id)
		}
		c.parts.ScheduleRewrite()
	}
	return reply, nil
}

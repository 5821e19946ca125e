package central

import (
	"context"
	"errors"
	"fmt"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/redis"
)

// A Forgetter is a Store that can delete the state of a group.
type Forgetter interface {
	// Forget deletes a group and reports whether it existed. With dryRun, it deletes nothing. It
	// must be safe for concurrent use.
	Forget(ctx context.Context, a *redis.Ask, dryRun bool) (counted bool, err error)
}

// ErrCannotForget is returned by ForgetStored if the store is not a Forgetter.
var ErrCannotForget = errors.New(
	"the store of strict limits cannot delete keys, so they remain until their limits are full again")

// Shards returns the IDs of all groups that the store may hold for a key.
func (l *Limits) Shards(id bucket.ID) (all []bucket.ID) {
	for i := range max(1, len(l.shards)) {
		all = append(all, l.shard(id, i).id)
	}
	return all
}

// ForgetStored deletes a key from the store and reports whether it existed. With dryRun, it deletes
// nothing.
func (c *Central) ForgetStored(ctx context.Context, l *Limits, id bucket.ID, dryRun bool) (counted bool, err error) {
	store, ok := c.store.(Forgetter)
	if !ok {
		return false, ErrCannotForget
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for i := range max(1, len(l.shards)) {
		s := l.shard(id, i)
		had, err := store.Forget(ctx, &redis.Ask{
			Policy: l.policy, ID: s.id, Limits: s.limits, Costs: make([]int64, len(s.limits)),
			Approximate: l.strictness.Approximate,
		}, dryRun)
		if err != nil {
			return counted, fmt.Errorf("policy %s: %w", l.policy, err)
		}
		counted = counted || had
	}
	return counted, nil
}

// Forget discards this node's state of a group: its cached denial, prefetched tokens and uncharged
// usage. Open charges keep their numbers, so that the store applies nothing twice, but their costs
// become zero.
func (c *Central) Forget(id bucket.ID) {
	c.denials.drop(id)

	prefetched := c.prefetched.Shard(id)
	prefetched.Lock()
	if t := prefetched.ByID[id]; t != nil {
		t.left = 0
	}
	prefetched.Unlock()

	backlog := c.backlog.Shard(id)
	backlog.Lock()
	defer backlog.Unlock()
	u := backlog.ByID[id]
	if u == nil {
		return
	}
	zero := make([]int64, len(u.sum)) // replace the slices, because a request in flight may be reading them
	u.sum = make([]int64, len(u.sum))
	u.sent.costs = zero
	for i := range u.unanswered {
		u.unanswered[i].costs = zero
	}
}

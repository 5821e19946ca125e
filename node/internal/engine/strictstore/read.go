package strictstore

import (
	"cmp"
	"context"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/redis"
)

// Read returns the usage of a key's limits, summed over its shards, and the store's Unix time. It changes
// nothing. reservations is redis.Ask.Reservations.
func (lim *Limiter) Read(
	ctx context.Context, l *Limits, id bucket.ID, reservations bool,
) (sums []redis.Reading, at bucket.Instant, err error) {
	if lim.store == nil {
		return nil, 0, redis.ErrNotDone
	}
	sums = make([]redis.Reading, len(l.all))
	for i := range max(1, len(l.shards)) {
		s := l.shard(id, i)
		a, err := lim.store.Ask(ctx, &redis.Ask{
			Do: redis.Read, Policy: l.policy, ID: s.id, Limits: s.limits, Costs: make([]int64, len(s.limits)),
			Approximate: l.strictness.Approximate, Reservations: reservations, Hasty: true,
		})
		if err != nil {
			return nil, 0, err
		}
		if a.Readings == nil || len(*a.Readings) != len(sums) {
			return nil, 0, redis.ErrReply
		}
		at = cmp.Or(at, a.At) // usage of an ending period must not count for the next
		for j, r := range *a.Readings {
			sum := &sums[j]
			sum.Used += r.Used
			sum.Latest += r.Latest
			sum.Reserved += r.Reserved
			sum.Generation += r.Generation
			sum.Open = sum.Open || r.Open
			sum.ResetAfter = max(sum.ResetAfter, r.ResetAfter)
		}
	}
	return sums, at, nil
}

package strict

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/redis"
)

// askCounters executes an approximate request with plain counters instead of the script. A denied
// request is added and then rolled back, so it counts briefly.
func askCounters(ctx context.Context, c rueidis.Client, a *redis.Ask, unix int64) (r redis.Reply, err error) {
	if a.Do == redis.Give {
		_, err := addToCounters(ctx, c, a.Counters(int64(a.Taken)), -1)
		return redis.Reply{At: bucket.Instant(unix)}, err
	}
	if a.Do == redis.Refund { // the window of the original charge is unknown
		return r, fmt.Errorf("%w: counters do not support refunds", redis.ErrNotDone)
	}
	if a.Do == redis.Book {
		return r, fmt.Errorf("%w: counters do not support reservations", redis.ErrNotDone)
	}
	counters := a.Counters(unix)
	var counts []int64
	if a.Do == redis.Look || a.Do == redis.Read || a.Do == redis.Take && exceedsBurst(a) {
		counts, err = readCounters(ctx, c, counters)
	} else {
		counts, err = addToCounters(ctx, c, counters, 1)
		for i := range counts {
			counts[i] -= counters[i].Cost
		}
	}
	if err != nil {
		return r, err
	}
	if a.Do == redis.Read {
		all := make([]redis.Reading, len(counts))
		for i, n := range counts {
			all[i].Used, all[i].Latest = max(n, 0), max(n, 0)
		}
		return redis.Reply{At: bucket.Instant(unix), Readings: &all}, nil
	}
	r, err = a.Counted(unix, counts)
	if a.Do == redis.Take && err == nil && !r.Decision.Allowed && !exceedsBurst(a) {
		rollBack(c, counters)
	}
	return r, err
}

// exceedsBurst reports whether a cost can never fit. Such a cost must not be added even briefly.
func exceedsBurst(a *redis.Ask) bool {
	for i, cost := range a.Costs {
		if cost > a.Limits[i].Burst {
			return true
		}
	}
	return false
}

// rollBack subtracts the costs of a denied request. It is not retried, because subtracting twice
// would over-admit.
func rollBack(c rueidis.Client, counters []redis.Counter) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, _ = addToCounters(ctx, c, counters, -1)
}

// errPartialUpdate means that only some of a group's counters were updated.
var errPartialUpdate = errors.New("only some counters were updated")

// addToCounters adds sign times its cost to each counter, and returns the new values. Each counter
// gets its expiry before it is incremented.
func addToCounters(ctx context.Context, c rueidis.Client, counters []redis.Counter, sign int64) ([]int64, error) {
	var commands rueidis.Commands
	for _, k := range counters {
		commands = append(commands,
			c.B().Set().Key(k.Key).Value("0").Nx().PxMilliseconds(int64(k.Life/time.Millisecond)+1).Build(),
			c.B().Incrby().Key(k.Key).Increment(sign*k.Cost).Build())
	}
	counts := make([]int64, len(counters))
	added := false
	var failed error
	for i, reply := range c.DoMulti(ctx, commands...) {
		if i%2 == 0 {
			if err := reply.Error(); err != nil && !rueidis.IsRedisNil(err) && failed == nil {
				failed = err
			}
			continue
		}
		n, err := reply.AsInt64()
		if err != nil && failed == nil {
			failed = err
		}
		counts[i/2], added = n, added || err == nil
	}
	if failed != nil && added {
		return nil, fmt.Errorf("%w: %w", errPartialUpdate, failed)
	}
	return counts, failed
}

func readCounters(ctx context.Context, c rueidis.Client, counters []redis.Counter) ([]int64, error) {
	var commands rueidis.Commands
	for _, k := range counters {
		commands = append(commands, c.B().Get().Key(k.Key).Build())
	}
	counts := make([]int64, len(counters))
	for i, reply := range c.DoMulti(ctx, commands...) {
		n, err := reply.AsInt64()
		if err != nil && !rueidis.IsRedisNil(err) {
			return nil, err
		}
		counts[i] = n
	}
	return counts, nil
}

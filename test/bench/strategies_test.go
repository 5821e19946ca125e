package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/redis"
)

// way is a way to take one token of a counter that several callers share: it says if that was admitted.
type way struct {
	name  string
	exact bool
	take  func(ctx context.Context, key string, limit int64) (bool, error)
}

// waysOf are those that there are with one Redis server.
func waysOf(c rueidis.Client) []way {
	return []way{
		{"get-then-set", false, func(ctx context.Context, key string, limit int64) (bool, error) {
			return getThenSet(ctx, c, key, limit)
		}},
		{"lock", true, func(ctx context.Context, key string, limit int64) (bool, error) { return locked(ctx, c, key, limit) }},
		{"watch", true, func(ctx context.Context, key string, limit int64) (bool, error) { return watched(ctx, c, key, limit) }},
		{"script", true, newScriptWay(c)},
	}
}

// count reads a counter; one that is not there is 0.
func count(ctx context.Context, c rueidis.CoreClient, key string) (int64, error) {
	n, err := c.Do(ctx, c.B().Get().Key(key).Build()).AsInt64()
	if rueidis.IsRedisNil(err) {
		return 0, nil
	}
	return n, err
}

func set(c rueidis.CoreClient, key string, n int64) rueidis.Completed {
	return c.B().Set().Key(key).Value(strconv.FormatInt(n, 10)).Build()
}

func getThenSet(ctx context.Context, c rueidis.CoreClient, key string, limit int64) (bool, error) {
	n, err := count(ctx, c, key)
	if err != nil || n >= limit {
		return false, err
	}
	return true, c.Do(ctx, set(c, key, n+1)).Error()
}

var tokens atomic.Int64 // of locks

// unlock gives a lock back if it is still one's own.
var unlock = rueidis.NewLuaScript(`if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end return 0`)

const (
	lockLife  = 5 * time.Second // after that somebody else goes on, if the holder has died
	lockAgain = 200 * time.Microsecond
)

func locked(ctx context.Context, c rueidis.Client, key string, limit int64) (bool, error) {
	token := strconv.FormatInt(tokens.Add(1), 10)
	again := time.NewTicker(lockAgain)
	defer again.Stop()
	for {
		err := c.Do(ctx, c.B().Set().Key(key+":lock").Value(token).Nx().Px(lockLife).Build()).Error()
		if err == nil {
			break
		}
		if !rueidis.IsRedisNil(err) {
			return false, err
		}
		<-again.C
	}
	allowed, err := getThenSet(ctx, c, key, limit)
	return allowed, errors.Join(err, unlock.Exec(ctx, c, []string{key + ":lock"}, []string{token}).Error())
}

func watched(ctx context.Context, c rueidis.Client, key string, limit int64) (allowed bool, err error) {
	for done := false; !done && err == nil; {
		err = c.Dedicated(func(d rueidis.DedicatedClient) error {
			if err := d.Do(ctx, d.B().Watch().Key(key).Build()).Error(); err != nil {
				return err
			}
			n, err := count(ctx, d, key)
			if err != nil {
				return err
			}
			if allowed, done = n < limit, n >= limit; done {
				return d.Do(ctx, d.B().Unwatch().Build()).Error()
			}
			all := d.DoMulti(ctx, d.B().Multi().Build(), set(d, key, n+1), d.B().Exec().Build())
			err = all[2].Error()
			if rueidis.IsRedisNil(err) { // somebody else was quicker: again
				return nil
			}
			done = err == nil
			return err
		})
	}
	return allowed, err
}

func newScriptWay(c rueidis.Client) func(ctx context.Context, key string, limit int64) (bool, error) {
	script := rueidis.NewLuaScript(redis.Script)
	costs := []int64{1}
	return func(ctx context.Context, key string, limit int64) (bool, error) {
		a := redis.Ask{Do: redis.Take, Limits: []bucket.Limit{{Count: 1, Per: 24 * time.Hour, Burst: limit, Tag: 1}}, Costs: costs}
		reply, err := script.Exec(ctx, c, []string{key}, a.AppendArgs(nil, 0)).AsIntSlice()
		if err != nil {
			return false, err
		}
		r, err := a.Read(reply)
		return r.Decision.Allowed, err
	}
}

const (
	wayCallers = 32
	wayCalls   = 40
)

// run has callers take from one key, and returns how many were admitted.
func (w *way) run(tb testing.TB, key string, limit int64) (admitted int64) {
	tb.Helper()
	var sum, failed atomic.Int64
	var callers sync.WaitGroup
	for range wayCallers {
		callers.Go(func() {
			for range wayCalls {
				ok, err := w.take(context.Background(), key, limit)
				if err != nil {
					failed.Add(1)
				}
				if ok {
					sum.Add(1)
				}
			}
		})
	}
	callers.Wait()
	if failed.Load() > 0 {
		tb.Errorf("%s: %d calls failed", w.name, failed.Load())
	}
	return sum.Load()
}

// TestSharedCounterStrategies checks that an unprotected read-modify-write over-admits, and that the other
// strategies do not.
func TestSharedCounterStrategies(t *testing.T) {
	const limit = 1000
	for _, w := range waysOf(startRedis(t)) {
		admitted := w.run(t, w.name, limit)
		t.Logf("%s: %d of %d are admitted, where %d may be", w.name, admitted, wayCallers*wayCalls, limit)
		if w.exact != (admitted == limit) {
			t.Errorf("%s: %d are admitted of %d", w.name, admitted, limit)
		}
	}
}

// BenchmarkSharedCounterStrategies alternates between the strategies and a Drossel owner in another process.
// It reports the latency in microseconds, with one caller and with 32 callers of one key.
func BenchmarkSharedCounterStrategies(b *testing.B) {
	ways := waysOf(startRedis(b))
	p := newPair(b)
	ways = append(ways, way{"owner", true, func(context.Context, string, int64) (bool, error) {
		return true, p.check(p.keys[0])
	}})
	for _, callers := range []int{1, 32} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			took := make([]atomic.Int64, len(ways))
			var failed atomic.Int64
			for b.Loop() {
				for i := range ways {
					var all sync.WaitGroup
					for range callers {
						all.Go(func() {
							begun := time.Now()
							if _, err := ways[i].take(context.Background(), ways[i].name, 1<<40); err != nil {
								failed.Add(1)
							}
							took[i].Add(int64(time.Since(begun)))
						})
					}
					all.Wait()
				}
			}
			if failed.Load() > 0 {
				b.Errorf("%d takes failed", failed.Load())
			}
			b.ReportMetric(0, "ns/op")
			for i := range ways {
				b.ReportMetric(float64(took[i].Load())/1e3/float64(b.N*callers), ways[i].name+"-µs")
			}
		})
	}
}

package bench

import (
	"context"
	"errors"
	"hash/maphash"
	"math"
	"math/bits"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sethvargo/go-limiter/memorystore"
	"github.com/throttled/throttled/v2"
	"github.com/throttled/throttled/v2/store/memstore"
	ulule "github.com/ulule/limiter/v3"
	"github.com/ulule/limiter/v3/drivers/store/memory"
	"golang.org/x/time/rate"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// limiter is a system that decides in this process.
type limiter struct {
	name  string
	allow func(key string) bool
}

// alone is Drossel on a node without others.
type alone struct {
	node   *node.Node
	handle *node.Handle
}

// runNode starts a node that ends with the test.
func runNode(tb testing.TB, cfg node.Config) *node.Node {
	tb.Helper()
	n, err := node.New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := n.Close(); err != nil {
			tb.Error(err)
		}
	})
	if err := n.Start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	return n
}

func newAlone(tb testing.TB) alone {
	tb.Helper()
	set, err := policies()
	if err != nil {
		tb.Fatal(err)
	}
	n := runNode(tb, node.Config{Policies: set})
	h, err := n.Handle(policyName)
	if err != nil {
		tb.Fatal(err)
	}
	return alone{n, h}
}

func (a alone) allow(key string) bool {
	d, err := a.handle.Check(context.Background(), policy.Request{Key: key})
	return err == nil && d.Allowed
}

// xtime is a map of golang.org/x/time limiters as it is usually written: a key is looked for first, and a limiter made
// only if there is none. It never forgets a key.
type xtime struct{ limiters sync.Map }

func (x *xtime) allow(key string) bool {
	l, ok := x.limiters.Load(key)
	if !ok {
		fresh := rate.NewLimiter(rate.Every(ample.Per/time.Duration(ample.Count)), int(ample.Burst))
		l, _ = x.limiters.LoadOrStore(key, fresh)
	}
	return l.(*rate.Limiter).Allow()
}

// otherLimiters are set up as their documentation shows, but none forgets keys meanwhile.
func otherLimiters(tb testing.TB) []limiter {
	ctx := context.Background()
	windows, err := memorystore.New(&memorystore.Config{Tokens: uint64(ample.Burst), Interval: time.Hour, DisablePurge: true})
	store, storeErr := memstore.NewCtx(0)
	cells, cellsErr := throttled.NewGCRARateLimiterCtx(store, throttled.RateQuota{MaxRate: throttled.PerSec(int(ample.Count)), MaxBurst: int(ample.Burst)})
	if err := errors.Join(err, storeErr, cellsErr); err != nil {
		tb.Fatal(err)
	}
	cells.SetMaxCASAttemptsLimit(math.MaxInt) // or it fails when two goroutines have one key
	counters := ulule.New(memory.NewStoreWithOptions(ulule.StoreOptions{}), ulule.Rate{Period: time.Hour, Limit: ample.Burst})
	return []limiter{
		{"x-time", new(xtime).allow},
		{"go-limiter", func(key string) bool { _, _, _, ok, _ := windows.Take(ctx, key); return ok }},
		{"throttled", func(key string) bool {
			limited, _, err := cells.RateLimitCtx(ctx, key, 1)
			return err == nil && !limited
		}},
		{"ulule", func(key string) bool { c, err := counters.Get(ctx, key); return err == nil && !c.Reached }},
	}
}

// floor does what no limiter can do without: it hashes the key, reads the clock, and swaps one word for the key. It decides nothing.
func floor(keys int) limiter {
	seed, begun, words := maphash.MakeSeed(), time.Now(), make([]atomic.Int64, keys)
	return limiter{"floor", func(key string) bool {
		i, _ := bits.Mul64(maphash.String(seed, key), uint64(keys))
		return words[i].Swap(int64(time.Since(begun))) >= 0
	}}
}

// locals are all systems, Drossel first and the floor last, and the keys that all have seen.
type locals struct {
	keys    []string
	systems []limiter
}

func newLocals(tb testing.TB, keys int) *locals {
	tb.Helper()
	l := &locals{makeKeys(0, keys), slices.Concat([]limiter{{"drossel", newAlone(tb).allow}}, otherLimiters(tb), []limiter{floor(keys)})}
	l.warmUp(tb)
	return l
}

// warmUp shows every key to every system.
func (l *locals) warmUp(tb testing.TB) {
	tb.Helper()
	for _, s := range l.systems {
		for _, k := range l.keys {
			if !s.allow(k) {
				tb.Fatalf("%s has denied key %s at once, want a bucket that is full", s.name, k)
			}
		}
	}
	runtime.GC()
}

// checks makes n checks in the order given and returns how many were denied.
func (l *locals) checks(system limiter, o *order, n int) (denied int) {
	for range n {
		if !system.allow(l.keys[o.next(len(l.keys))]) {
			denied++
		}
	}
	return denied
}

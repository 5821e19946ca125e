package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// underWay is a check of a user and his tenant: when it began and ended.
type underWay struct {
	user, tenant string
	begun, ended time.Duration
}

// TestHoldsLeakLittle has nodes crash under checks of two keys each, at owners that lend nothing, of buckets that never fill up. What
// is gone of a bucket afterwards and was not admitted has leaked: it was held for a check that the crash disturbed, and of each such
// check at most its cost, at the node that crashed and at the one asked instead. Nothing leaks where one comes
// and one goes in peace.
func TestHoldsLeakLittle(t *testing.T) {
	machine.Heavy(t)
	disturbed, leaked := 0, int64(0)
	for seed := uint64(1); seed <= uint64(machine.Some(t, 2, 1, 10)); seed++ {
		synctest.Test(t, func(t *testing.T) {
			d, l := runLeaks(t, seed, true)
			disturbed += d
			leaked += l
		})
	}
	synctest.Test(t, func(t *testing.T) {
		if _, l := runLeaks(t, 1, false); l != 0 {
			t.Errorf("%d tokens leaked although no node crashed", l)
		}
	})
	t.Logf("%d checks of two keys were under way in a crash and the take-over after it, and %d tokens leaked of theirs", disturbed, leaked)
}

const (
	leakUsers   = 40
	leakTenants = 4
	leakBurst   = 1_000_000
	leakPerSec  = 2000.0
)

// leakPolicies have buckets that do not fill up while a test runs, and are not lent.
func leakPolicies(t *testing.T) *policy.Set {
	of := func(name string, with ...string) policy.Policy {
		return policy.Policy{Name: name, Key: []string{name}, With: with, Limits: []policy.Limit{{
			Limit:       bucket.Limit{Count: 1, Per: 1000 * time.Hour, Burst: leakBurst},
			Consistency: policy.Direct, OnUnreachable: policy.UnreachableDeny,
		}}}
	}
	set, err := policy.NewSet(of("user", "tenant"), of("tenant"))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func runLeaks(t *testing.T, seed uint64, crash bool) (disturbed int, leaked int64) {
	set := leakPolicies(t)
	f := newFleet(t, seed, nil, func(c *node.Config) { c.Policies = set })
	for i := range 4 {
		f.start(name(i))
	}
	f.settle()
	f.slow.Store(int64(10 * time.Millisecond)) // so that many are under way
	at := func() time.Duration { return time.Since(f.began) }

	var all []underWay
	admitted := make(map[string]int64)
	r := rand.New(rand.NewPCG(seed, 11))
	f.loading.Go(func() {
		for !f.stop.Load() {
			time.Sleep(time.Duration(r.ExpFloat64() / leakPerSec * float64(time.Second)))
			ready := f.ready()
			m, u, te := ready[r.IntN(len(ready))], fmt.Sprint("u", r.IntN(leakUsers)), fmt.Sprint("t", r.IntN(leakTenants))
			f.loading.Go(func() {
				w := underWay{user: u, tenant: te, begun: at()}
				d, err := m.Check(context.Background(), policy.Request{
					Policy: "user", Attributes: map[string]string{"user": u, "tenant": te},
				})
				w.ended = at()
				f.mu.Lock()
				defer f.mu.Unlock()
				all = append(all, w)
				if err == nil && d.Allowed && !(crash && m.ended) { // what a crashed node admits nobody hears of
					admitted[u]++
					admitted[te]++
				}
			})
		}
	})
	time.Sleep(time.Second)
	var from, to time.Duration
	if crash {
		from = at()
		f.crash(name(int(seed) % 4))
		f.owned()
		to = at()
	} else {
		f.start("joins")
		f.unload(f.get(name(1)))
		time.Sleep(time.Second)
		f.leave(name(1))
		f.settle()
	}
	time.Sleep(time.Second)
	f.stop.Store(true)
	f.loading.Wait()
	time.Sleep(5 * time.Second) // what is held ends

	may := make(map[string]int64)
	for _, w := range all {
		if crash && w.ended >= from && w.begun <= to {
			disturbed++
			may[w.user] += 2
			may[w.tenant] += 2
		}
	}
	look := func(p, key string) {
		d, err := f.living()[0].Check(t.Context(), policy.Request{Policy: p, Parts: []string{key}, CheckOnly: true,
			Attributes: map[string]string{"tenant": "other"}})
		if err != nil || d.Degraded {
			t.Fatalf("%s: %+v, %v", key, d, err)
		}
		if l := leakBurst - d.Remaining - admitted[key]; l > may[key] {
			t.Errorf("seed %d: %d tokens of %s leaked, of %d checks of its that were disturbed", seed, l, key, may[key]/2)
		} else {
			leaked += max(l, 0)
		}
	}
	for i := range leakTenants {
		look("tenant", fmt.Sprint("t", i))
	}
	for i := range leakUsers {
		look("user", fmt.Sprint("u", i))
	}
	return disturbed, leaked
}

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestChargesAreExact: however late answers come, and whatever the failure rules have told callers meanwhile, in the end a bucket lacks
// exactly what callers were told they took. If tokens are lent, those of leases that a cut has ended may be lost as well.
func TestChargesAreExact(t *testing.T) {
	machine.Sweep(t)
	const burst = 100_000
	var groups []*fleetGroup
	for _, rule := range []policy.Unreachable{policy.UnreachableLocal, policy.UnreachableDeny} {
		for _, how := range []policy.Consistency{policy.Direct, policy.Leased} {
			for i := range 8 {
				groups = append(groups, &fleetGroup{policy: fmt.Sprintf("%v-%v", rule, how), key: fmt.Sprint(i), unreachable: rule, consistency: how,
					limits: []bucket.Limit{{Count: 1, Per: 24 * time.Hour, Burst: burst}}})
			}
		}
	}
	for i, rule := range []policy.Unreachable{policy.UnreachableLocal, policy.UnreachableDeny} { // decided together
		limits := []bucket.Limit{{Count: 1, Per: 24 * time.Hour, Burst: burst}}
		other := &fleetGroup{policy: fmt.Sprint("other-", rule), attribute: fmt.Sprint("o", i), key: "1", idle: true, limits: limits, unreachable: rule, consistency: policy.Direct}
		groups = append(groups, other, &fleetGroup{policy: fmt.Sprint("with-", rule), attribute: fmt.Sprint("w", i), key: "1", with: []*fleetGroup{other},
			limits: limits, unreachable: rule, consistency: policy.Direct})
	}
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, groups, func(c *node.Config) { c.Deadline = 20 * time.Millisecond })
		for i := range 3 {
			f.start(name(i))
		}
		f.settle()

		told, late := make([]int64, len(groups)), make([]int64, len(groups))
		var mu sync.Mutex
		answered := func(i int, cost int64, d policy.Decision, err error) {
			mu.Lock()
			defer mu.Unlock()
			if err == nil && d.Allowed {
				told[i] += cost
				if len(groups[i].with) > 0 {
					told[i-1] += cost
				}
			}
			if err != nil || d.Degraded {
				late[i]++
			}
		}
		for i, g := range groups {
			if g.idle {
				continue
			}
			r := rand.New(rand.NewPCG(2, uint64(i)))
			f.loading.Go(func() {
				for !f.stop.Load() {
					time.Sleep(time.Duration(r.ExpFloat64() * float64(10*time.Millisecond)))
					m, cost, patience := f.get(name(r.IntN(3))), 1+r.Int64N(8), time.Hour
					if r.IntN(4) == 0 { // the caller gives up before the deadline
						patience = time.Duration(r.IntN(10)) * time.Millisecond
					}
					req := g.request()
					req.Cost = cost
					batch := r.IntN(4) == 0
					f.loading.Go(func() {
						ctx, cancel := context.WithCancel(t.Context())
						defer time.AfterFunc(patience, cancel).Stop()
						defer cancel()
						if !batch {
							d, err := m.Check(ctx, req)
							answered(i, cost, d, err)
							return
						}
						for _, a := range m.CheckBatch(ctx, []policy.Request{req, req}) {
							answered(i, cost, a.Decision, a.Err)
						}
					})
				}
			})
		}
		r := rand.New(rand.NewPCG(3, 3))
		for range 100 {
			from := r.IntN(3)
			to := (from + 1 + r.IntN(2)) % 3
			f.network.Cut(name(from), name(to))
			time.Sleep(time.Duration(r.IntN(200)) * time.Millisecond)
			f.network.Heal(name(from), name(to))
			time.Sleep(time.Duration(r.IntN(100)) * time.Millisecond)
		}
		f.stop.Store(true)
		f.loading.Wait()
		time.Sleep(10 * time.Second) // what was lent is back, and what came late is settled

		var lost, burned int64
		for i, g := range groups {
			look := g.request()
			look.CheckOnly = true
			d, err := f.get(name(0)).Check(t.Context(), look)
			if err != nil || d.Degraded {
				t.Fatalf("%+v, %v", d, err)
			}
			more := burst - d.Remaining - told[i]
			if g.consistency == policy.Leased && more > 0 {
				lost += more
			} else if more != 0 || late[i] == 0 && !g.idle {
				t.Errorf("%s/%s lacks %d more than callers were told they took; %d answers came late", g.policy, g.key, more, late[i])
			}
		}
		for _, m := range f.living() {
			burned += m.Stats().Table.Leases.Burned
		}
		if lost > burned { // some of what was lost had been spent
			t.Errorf("buckets that are lent lack %d more than callers were told they took, and leases have lost only %d", lost, burned)
		}
	})
}

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

const queuePolicies = `version: 1
tiers: [gold, silver, free]
policies:
  api: {key: [], limits: [{rate: 50/s, burst: 20}], max_wait: 2s}
  hot: {key: [k], limits: [{rate: 1000/s}], max_wait: 5s}
  slow: {key: [k], limits: [{rate: 1/s, on_owner_loss: empty}], max_wait: 1m}
  slots: {key: [tenant], limits: {in_flight: 2, requests: 20/s}, max_wait: 1s, with: [db]}
  db: {key: [], protect: true}
`

func queueFleet(t *testing.T, seed uint64, nodes int) *fleet {
	set, err := policy.Parse("queues.yaml", []byte(queuePolicies))
	if err != nil {
		t.Fatal(err)
	}
	f := newFleet(t, seed, nil, func(c *node.Config) { c.Policies, c.Deadline = set, 50*time.Millisecond })
	for i := range nodes {
		f.start(name(i))
	}
	f.settle()
	time.Sleep(time.Second)
	return f
}

// arrive has requests of three tiers (15, 25 and 60 %) come to random nodes until the fleet stops. chance is random from 0 to 1.
func (f *fleet) arrive(policyName string, perSec float64, do func(m *member, req policy.Request, tier int, chance float64)) {
	r := rand.New(rand.NewPCG(f.random.Uint64(), 1))
	f.loading.Go(func() {
		for !f.stop.Load() {
			time.Sleep(time.Duration(r.ExpFloat64() / perSec * float64(time.Second)))
			tier, _ := slices.BinarySearch([]float64{0.15, 0.4}, r.Float64())
			attributes := map[string]string{"k": "one", "tier": []string{"gold", "silver", "free"}[tier], "tenant": fmt.Sprint(tier, r.IntN(3))}
			if ready := f.ready(); len(ready) > 0 {
				m, chance := ready[r.IntN(len(ready))], r.Float64()
				f.loading.Go(func() {
					do(m, policy.Request{Policy: policyName, Attributes: attributes, MaxWait: policy.AnyWait}, tier, chance)
				})
			}
		}
	})
}

// queueOwner returns the node that has a queue of a policy.
func (f *fleet) queueOwner(policyName string) (*member, node.QueueStats) {
	for _, m := range f.living() {
		for _, l := range m.LimitStats() {
			if l.Policy == policyName && l.Queue.Waiting+l.Queue.Limit > 0 {
				return m, *l.Queue
			}
		}
	}
	f.t.Fatalf("nobody has a queue of %s", policyName)
	return nil, node.QueueStats{}
}

// rest stops the load, and checks that no waiter, place or token is left over.
func (f *fleet) rest() {
	f.stop.Store(true)
	f.loading.Wait()
	time.Sleep(6 * time.Second)
	for _, m := range f.living() {
		for _, l := range m.LimitStats() {
			if l.Queue.Waiting+l.Queue.InFlight > 0 {
				f.t.Errorf("%s has %+v of %s", m.name, l.Queue, l.Policy)
			}
		}
		if s := m.Stats().Table; s.Held > 0 || s.Leases.Out > 0 {
			f.t.Errorf("%s has %+v", m.name, s)
		}
	}
}

// TestQueuesUnderFaults has callers wait and give up while nodes come, go, crash and are cut off.
func TestQueuesUnderFaults(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(machine.Seeds(1, 2, 4)) {
		synctest.Test(t, func(t *testing.T) {
			f, faults := queueFleet(t, seed, 4), seed%4 != 1
			limit := bucket.Limit{Count: 50, Per: time.Second, Burst: 20}
			g := &fleetGroup{perSec: 50, limits: []bucket.Limit{limit}, refs: []*reference{newReference(limit, 0)}, faulted: []int64{0}}
			f.groups = append(f.groups, g)
			impatient := func(chance float64) context.Context {
				ctx, cancel := context.WithCancel(context.Background())
				time.AfterFunc(time.Duration(chance*float64(4*time.Second)), cancel)
				return ctx
			}
			f.arrive("api", 120, func(m *member, req policy.Request, _ int, chance float64) {
				begun := time.Now()
				if d, err := m.Wait(impatient(chance), req); err == nil && d.Allowed {
					g.admit(bucket.Instant(time.Since(f.began)), d.Degraded)
				}
				if took := time.Since(begun); took > 2110*time.Millisecond {
					t.Errorf("seed %d: a request has waited for %v", seed, took)
				}
			})
			f.arrive("slots", 60, func(m *member, req policy.Request, _ int, chance float64) {
				if r, err := m.Reserve(impatient(chance), policy.ReserveRequest{Request: req, Begin: true}); err == nil && r.Allowed {
					time.Sleep(200 * time.Millisecond)
					m.Settle(context.Background(), r.ID, nil)
				}
			})
			begun := time.Now()
			for _, u := range drawUpsets(rand.New(rand.NewPCG(seed, 9)), faults) {
				time.Sleep(2 * time.Second)
				u.do(f)
			}
			f.settle()
			most := 50 * time.Since(begun).Seconds()
			f.rest()
			t.Logf("seed %d: %d of %.0f admitted, %d by rule, %d too many", seed, g.admitted, most, g.ruled, g.over())
			if g.excess() > 0 || float64(g.admitted) < map[bool]float64{true: 0.75, false: 0.98}[faults]*most {
				t.Errorf("seed %d: %d too many, and %d of %.0f admitted", seed, g.excess(), g.admitted, most)
			}
		})
	}
}

// TestWaitersSurviveOwnerLoss checks that waiting requests keep their order at the next owner, and that no
// fallback decides them.
func TestWaitersSurviveOwnerLoss(t *testing.T) {
	for _, end := range []func(*fleet, string){(*fleet).crash, (*fleet).leave, func(f *fleet, name string) { f.cut(name) }} {
		synctest.Test(t, func(t *testing.T) {
			f, req := queueFleet(t, 1, 3), policy.Request{Policy: "slow", Key: "one"}
			first, _ := f.living()[0].Check(t.Context(), req)
			others := f.those(func(m *member) bool { return m.name != first.Node })
			var served atomic.Int64
			for i := range 10 {
				f.loading.Go(func() {
					if d, err := others[i%2].Wait(t.Context(), req); err != nil || !d.Allowed || d.Degraded || served.Add(1) != int64(i+1) {
						t.Errorf("waiter %d has %+v, %v", i, d, err)
					}
				})
				time.Sleep(20 * time.Millisecond)
			}
			time.Sleep(2 * time.Second)
			end(f, first.Node)
			f.rest()
		})
	}
}

// TestWaitersOutlastSlowTakeover checks that a queue keeps its pace if the next owner needs over a second. The
// fallback would give the exhausted key a new burst.
func TestWaitersOutlastSlowTakeover(t *testing.T) {
	machine.Sweep(t)
	const plain = "policies: {jobs: {key: [k], limits: {requests: 600/min}"
	for name, failureTimeout := range map[string]time.Duration{"just quiet": 0, "FailureTimeout": 3 * time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := startNodes(t, "{version: 1, "+plain+"}}}", func(c *node.Config) { c.Store, c.FailureTimeout = nil, failureTimeout })
				time.Sleep(untilQuiet)
				if isQuiet := f.living()[0].Status().Quiet; isQuiet != (failureTimeout == 0) {
					t.Fatalf("quiet is %t", isQuiet)
				}
				f.apply(plain + ", max_wait: 1m}}")
				first, _ := f.living()[0].Check(t.Context(), policy.Request{Policy: "jobs", Key: "one", Cost: 600})
				others := f.those(func(m *member) bool { return m.name != first.Node })
				for i := range 50 {
					f.loading.Go(func() {
						d, err := others[i%2].Wait(t.Context(), policy.Request{Policy: "jobs", Key: "one"})
						if err != nil || !d.Allowed || d.Degraded {
							t.Errorf("waiter %d has %+v, %v", i, d, err)
						}
					})
				}
				time.Sleep(250 * ms) // between two grants, because the fallback decides a request that has just got one
				f.crash(first.Node)
				f.loading.Wait()
			})
		})
	}
}

// TestLargeWaiterIsServedDespiteLeases checks that a request for most of the burst is granted while other nodes
// hold leases and use most of the rate.
func TestLargeWaiterIsServedDespiteLeases(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		f := queueFleet(t, 1, 3)
		var leased atomic.Int64
		f.arrive("hot", 950, func(m *member, _ policy.Request, _ int, _ float64) {
			if d, _ := m.Wait(t.Context(), policy.Request{Policy: "hot", Key: "one"}); d.DecidedBy == policy.Lease {
				leased.Add(1)
			}
		})
		time.Sleep(2 * time.Second)
		for _, cost := range []int64{1000, 300, 900} {
			before := leased.Load()
			d, err := f.living()[0].Wait(t.Context(), policy.Request{Policy: "hot", Key: "one", Cost: cost})
			t.Logf("%d has waited for %v, and %d lent tokens have overtaken it", cost, d.Waited, leased.Load()-before)
			if err != nil || !d.Allowed || before < 500 || leased.Load()-before > 250 {
				t.Errorf("%+v, %v; %d were leased before", d, err, before)
			}
		}
		f.rest()
	})
}

// TestProtectThroughCrash: a backend of 16 workers and 50 ms gets three times its load, and the node that has learned its limit crashes.
func TestProtectThroughCrash(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		f, workers := queueFleet(t, 1, 5), make(chan struct{}, 16)
		var mu sync.Mutex
		var asked, served [3]float64
		f.arrive("db", 960, func(m *member, req policy.Request, tier int, chance float64) {
			begun := time.Now()
			r, err := m.Reserve(t.Context(), policy.ReserveRequest{Request: req, Begin: true})
			if r.Allowed {
				workers <- struct{}{}
				time.Sleep(time.Duration((0.5 + chance) * float64(50*time.Millisecond)))
				<-workers
				m.Settle(t.Context(), r.ID, nil)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				asked[tier]++
			}
			if r.Allowed && time.Since(begun) < time.Second {
				served[tier]++
			}
		})
		watch := func(what string, d time.Duration, leastWork, mostLoss float64) {
			time.Sleep(d)
			mu.Lock()
			defer mu.Unlock()
			_, q := f.queueOwner("db")
			work, loss := (served[0]+served[1]+served[2])/320/d.Seconds(), 1-served[0]/asked[0]
			if t.Logf("%s: useful work %.2f, the best tier loses %.1f %%, served %v, limit %d", what, work, 100*loss, served, q.Limit); work < leastWork || loss > mostLoss || served[2] == 0 {
				t.Errorf("%s: want work of %v, and a loss of %v at most", what, leastWork, mostLoss)
			}
			asked, served = [3]float64{}, [3]float64{}
		}
		watch("start", 3*time.Second, 0.7, 0.3)
		watch("steady", 5*time.Second, 0.93, 0.01)
		owner, _ := f.queueOwner("db")
		f.crash(owner.name)
		watch("crash", 2*time.Second, 0.85, 0.1)
		watch("after", 4*time.Second, 0.93, 0.01)
		f.rest()
	})
}

package sim

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/web"
)

func TestBusyNodesKeepDeciding(t *testing.T) {
	machine.Sweep(t)
	for _, c := range []struct {
		size, owners int
		lag          time.Duration
	}{{3, 0, 300 * ms}, {3, 0, 1500 * ms}, {2, 0, 700 * ms}, {5, 3, 700 * ms}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newBusyFleet(t, c.size, ms/10, func(cfg *node.Config) { cfg.MaxOwners = c.owners })
				f.setLag(c.lag)
				if refused, _ := f.probe(10*time.Second, f.living()...); refused > 0 {
					t.Errorf("%d of 500 requests were refused", refused)
				}
				f.wantExact()
			})
		})
	}
}

// TestBusyNodesAdmitLastCredits has customers spend exactly their balances while the load begins. A check that was
// sent twice would be charged twice for a moment, and deny another.
func TestBusyNodesAdmitLastCredits(t *testing.T) {
	machine.Sweep(t)
	const each = 30
	for _, kind := range []string{"credits", "pair", "reservation"} {
		for _, lag := range []time.Duration{300 * ms, time.Second} {
			synctest.Test(t, func(t *testing.T) {
				f := newBusyFleet(t, 3, ms/10, nil)
				nodes := f.living()
				for i := range busyTenants {
					req := policy.Request{Policy: "credits", Key: fmt.Sprint(i), Cost: 1000000 - each}
					if d, err := nodes[0].Check(t.Context(), req); err != nil || !d.Allowed {
						t.Fatalf("%+v, %v", d, err)
					}
				}
				f.setLag(lag)
				if refused := f.burst(kind, each*busyTenants, 2*ms); refused > 0 {
					t.Errorf("%s at a lag of %v: %d of %d requests that fit were refused", kind, lag, refused, each*busyTenants)
				}
			})
		}
	}
}

// TestBusyNodesWithFullDisks: a quorum cannot record the long leases that it grants.
func TestBusyNodesWithFullDisks(t *testing.T) {
	machine.Sweep(t)
	for full := 2; full <= 3; full++ {
		synctest.Test(t, func(t *testing.T) {
			var disks []*groupDisk
			f := newBusyFleet(t, 3, 0, func(cfg *node.Config) {
				disks = append(disks, new(groupDisk))
				cfg.Groups = disks[len(disks)-1]
				cfg.Store = new(disk)
			})
			for _, d := range disks[:full] {
				d.fill(true)
			}
			time.Sleep(2 * time.Second)
			f.setLag(300 * ms)
			if refused := f.burst("login", 100, 100*ms); refused > 0 {
				t.Errorf("with %d full disks, %d of 100 logins were refused", full, refused)
			}
		})
	}
}

func TestBusyNodesKeepExplicitDeadlines(t *testing.T) {
	machine.Sweep(t)
	overHTTP := web.Server(nil, nil).BaseContext(nil)
	for _, c := range []struct {
		parent           context.Context
		operator, caller time.Duration
	}{{context.Background(), 250 * ms, time.Minute}, {context.Background(), 0, 250 * ms}, {overHTTP, 0, time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			f := newBusyFleet(t, 3, 0, func(cfg *node.Config) { cfg.Deadline = c.operator })
			f.setLag(time.Second)
			var longest time.Duration
			for i := range 30 {
				began := time.Now()
				ctx, cancel := context.WithTimeout(c.parent, c.caller)
				_, err := f.get("n1").Check(ctx, policy.Request{Policy: "login", Key: fmt.Sprint(i)})
				cancel()
				if err != nil {
					t.Fatal(err)
				}
				longest = max(longest, time.Since(began))
			}
			if longest < 240*ms || longest > 251*ms {
				t.Errorf("%+v: the slowest check took %v", c, longest)
			}
		})
	}
}

func TestBusyNodesRecoverFromOutage(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		f := newBusyFleet(t, 10, ms, nil) // heartbeats take a third of each CPU
		var heals []func()
		for _, m := range f.living() {
			heals = append(heals, f.cut(m.name))
		}
		time.Sleep(1500 * ms)
		for _, heal := range heals {
			heal()
		}
		time.Sleep(2 * time.Second)
		if refused, _ := f.probe(2*time.Second, f.living()...); refused > 0 {
			t.Errorf("%d of 100 requests were refused", refused)
		}
		f.wantExact()
	})
}

func TestBusyNodesGetHelp(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		f := newBusyFleet(t, 3, ms/10, nil)
		f.setLag(500 * ms)
		time.Sleep(3 * time.Second)
		began := time.Now()
		added := f.start("n4")
		if took := time.Since(began); took > 10*time.Second || added.Ready() != nil {
			t.Errorf("the new node started in %v: %v", took, added.Ready())
		}
		var leaving sync.WaitGroup
		leaving.Go(func() { f.leave("n1") })
		if refused, _ := f.probe(10*time.Second, added, f.get("n2")); refused > 0 {
			t.Errorf("%d of 500 requests were refused", refused)
		}
		leaving.Wait()
		f.wantExact()
	})
}

func TestBusyNodeDoesNotSlowOthers(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		f := newBusyFleet(t, 3, ms/10, nil)
		slow := f.get("n1")
		f.cpus["n1"].lag.Store(int64(500 * ms))
		if refused, _ := f.probe(8*time.Second, f.living()...); refused > 0 {
			t.Errorf("%d of 400 requests were refused", refused)
		}
		if refused, longest := f.probe(5*time.Second, f.get("n2"), f.get("n3")); refused > 0 || longest > 50*ms {
			t.Errorf("the quick nodes refused %d requests, and took up to %v", refused, longest)
		}
		for _, m := range f.get("n2").Members(t.Context()) {
			if m.Status == nil || m.Status.Capacity.ShortOfCPU != (m.ID == "n1") {
				t.Errorf("%s reports %+v", m.ID, m.Status)
			}
		}
		f.wantExact()
		if owned := slow.Stats().OwnedPartitions; owned > 0 {
			t.Errorf("%d partitions have returned at once", owned)
		}
		f.settle()
	})
}

// TestBusyNodesRememberLeases: two of three nodes restart. They wait for the third only if it may have a long lease.
func TestBusyNodesRememberLeases(t *testing.T) {
	machine.Sweep(t)
	for _, lag := range []time.Duration{0, 1500 * ms} {
		synctest.Test(t, func(t *testing.T) {
			disks := map[string]*groupDisk{"n1": {}, "n2": {}, "n3": {}}
			stores := map[string]*disk{"n1": {}, "n2": {}, "n3": {}}
			f := newBusyFleet(t, 3, 0, func(cfg *node.Config) {
				cfg.Groups = disks[cfg.Name]
				cfg.Store = stores[cfg.Name]
			})
			f.setLag(lag)
			if refused, _ := f.probe(5*time.Second, f.living()...); refused > 0 {
				t.Errorf("lag %v: %d of 250 requests were refused", lag, refused)
			}
			f.cut("n3")
			f.crash("n1")
			f.crash("n2")
			began := time.Now()
			var first sync.WaitGroup
			first.Go(func() { f.start("n1") })
			synctest.Wait()
			f.start("n2")
			first.Wait()
			for f.get("n1").Stats().Ownership.Open == 0 && time.Since(began) < time.Minute {
				time.Sleep(100 * ms)
			}
			took := time.Since(began)
			if left := f.get("n3").Stats().Ownership.Authority; left > 0 || (took > 16*time.Second) != (lag > 0) {
				t.Errorf("lag %v: they decide after %v, and n3 for another %v", lag, took, left)
			}
		})
	}
}

func TestBusyNodesKeepSlots(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		f := newBusyFleet(t, 3, ms/10, nil)
		f.setLag(1500 * ms)
		time.Sleep(5 * time.Second)
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				req := policy.ReserveRequest{Request: policy.Request{Policy: "slots", Key: fmt.Sprint(i)}, Begin: true, Life: time.Minute}
				first, err := f.get("n1").Reserve(t.Context(), req)
				if err != nil || !first.Allowed {
					t.Errorf("key %d: %+v, %v", i, first, err)
					return
				}
				select {
				case <-first.Lost:
					t.Errorf("key %d has lost its slot", i)
				case <-time.After(25 * time.Second):
				}
				if second, _ := f.get("n2").Reserve(t.Context(), req); second.Allowed {
					t.Errorf("key %d has two slots", i)
				}
			})
		}
		wg.Wait()
	})
}

// A lateRedis admits every request at once, but its reply has to wait in the run queue of the caller.
type lateRedis struct{ lag time.Duration }

func (r lateRedis) Ask(ctx context.Context, a *redis.Ask) (redis.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Patience)
	defer cancel()
	select {
	case <-time.After(r.lag):
		return redis.Reply{Decision: bucket.Decision{Allowed: true}}, nil
	case <-ctx.Done():
		return redis.Reply{}, ctx.Err()
	}
}

func TestBusyNodeWaitsForRedis(t *testing.T) {
	set, err := policy.Parse("limits.yaml", []byte(busyYAML+
		"  strict: {key: [user], limits: {requests: 5/h}, consistency: strict, on_unreachable: deny}\n"))
	if err != nil {
		t.Fatal(err)
	}
	for _, deadline := range []time.Duration{0, 250 * ms} {
		synctest.Test(t, func(t *testing.T) {
			f := newBusyFleet(t, 1, 0, func(cfg *node.Config) {
				cfg.Policies = set
				cfg.Strict = lateRedis{time.Second}
				cfg.StrictDeadline = deadline
			})
			f.setLag(time.Second)
			time.Sleep(time.Second)
			d, err := f.get("n1").Check(t.Context(), policy.Request{Policy: "strict", Attributes: map[string]string{"api_key": "key1"}})
			if err != nil || d.Allowed != (deadline == 0) {
				t.Errorf("StrictDeadline %v: %+v, %v", deadline, d, err)
			}
		})
	}
}

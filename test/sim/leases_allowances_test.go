package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/test/machine"
)

const shopQuota = 1000

// warmed is the usage that warm causes.
const warmed = 6

func TestOperationsSeeUnreportedUsage(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newShop(t, nil), t.Context()
		// Each returns what is left afterwards.
		for what, operation := range map[string]func(m *member, key string) (int64, error){
			"a check": func(*member, string) (int64, error) { return shopQuota - warmed, nil },
			"a look": func(m *member, key string) (int64, error) {
				return s.ask(m, "plan", key, policy.Request{Cost: shopQuota - 5, CheckOnly: true}).Remaining, nil
			},
			"a refund": func(m *member, key string) (int64, error) {
				s.ask(m, "plan", key, policy.Request{Cost: warmed, Refund: true})
				return shopQuota, nil
			},
			"a request ID": func(m *member, key string) (int64, error) {
				return s.ask(m, "plan", key, policy.Request{ID: key}).Remaining, nil
			},
			"another tier": func(m *member, key string) (int64, error) {
				small := policy.Request{Attributes: map[string]string{"tier": "small"}}
				return shopQuota - 10 + s.ask(m, "plan", key, small).Remaining, nil
			},
			"a reset": func(m *member, key string) (int64, error) {
				_, err := m.Reset(ctx, policy.ResetRequest{Policy: "plan", Key: key})
				return shopQuota, err
			},
			"an override": func(m *member, key string) (int64, error) {
				lowered := policy.KeyLimits{Policy: "plan", Key: key, Text: "limits: {requests: {quota: 8/month}}"}
				return 8 - warmed, m.SetLimits(ctx, []policy.KeyLimits{lowered})[0].Err
			},
			"a reading": func(m *member, key string) (int64, error) {
				usage, err := m.Usage(ctx, policy.Request{Policy: "plan", Key: key})
				if err != nil {
					return 0, err
				}
				used, err := usage.Limits[0].Used.Int64()
				return shopQuota - used, err
			},
		} {
			for i := range 6 { // at owners and at holders
				m, key := s.ready()[i%3], fmt.Sprint(what, i)
				s.mustWarm("plan", key)
				left, err := operation(m, key)
				if err != nil {
					t.Fatalf("%s: %v", key, err)
				}
				s.wantLeft(m, key, left)
			}
		}
	})
}

func TestBackupHasUnreportedUsage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		var warming sync.WaitGroup
		for i := range 30 {
			warming.Go(func() { s.mustWarm("api", fmt.Sprint(i)) })
		}
		warming.Wait()
		var file bytes.Buffer
		if _, err := store.Backup(t.Context(), s.ready()[0].Node, &file); err != nil {
			t.Fatal(err)
		}
		restored := newBackupFleet(t, 1, file.Bytes()).ready()[0]
		for i := range 30 {
			if d := s.ask(restored, "api", fmt.Sprint(i), policy.Request{CheckOnly: true}); d.Remaining != 1000-warmed {
				t.Errorf("key %d has %d left, want %d", i, d.Remaining, 1000-warmed)
			}
		}
	})
}

func TestLimitsWithoutAllowances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		for name := range strings.FieldsSeq("direct closed empty queued banning") {
			if len(s.warm(name, "ann")) > 0 {
				t.Errorf("policy %s has allowances", name)
			}
		}
		s.mustWarm("plan", "ann")
		s.idle.Store(true)
		time.Sleep(4 * time.Second)
		if len(s.warm("plan", "ann")) > 0 {
			t.Error("a quiet cluster uses allowances")
		}
	})
}

func TestAllowancesSurviveLull(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		holders := s.mustWarm("plan", "ann")
		s.idle.Store(true)
		time.Sleep(30 * time.Second)
		s.idle.Store(false)
		time.Sleep(2 * time.Second)
		for _, m := range holders {
			if d := s.ask(m, "plan", "ann", policy.Request{}); d.DecidedBy != policy.Lease {
				t.Errorf("%s has lost its allowance: %+v", m.name, d)
			}
		}
		s.wantLeft(holders[0], "ann", shopQuota-warmed-2)
	})
}

// Bursts of traffic come after long gaps, in each of which the cluster recalls some allowances.
func TestBurstsKeepAllowances(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		const customers = 60
		burst := func() (forwarded int) {
			s.idle.Store(false)
			time.Sleep(2 * time.Second)
			for i := range customers {
				for _, m := range s.ready()[:3] {
					if d := s.ask(m, "plan", fmt.Sprint(i), policy.Request{}); d.Node != m.name {
						forwarded++
					}
				}
			}
			time.Sleep(500 * ms)
			s.idle.Store(true)
			time.Sleep(15 * time.Second)
			return forwarded
		}
		all := burst()
		if _, err := s.ready()[0].Usage(t.Context(), policy.Request{Policy: "plan", Key: "0"}); err != nil {
			t.Fatal(err)
		}
		if n := burst(); n != 2 {
			t.Errorf("after a reading, %d of %d checks are forwarded, want the 2 of its key", n, all)
		}
		s.start(name(3))
		s.settle()
		time.Sleep(3 * time.Second)
		// The new node takes over a quarter of the keys, whose checks all three others forward.
		if n := burst(); n > all*2/3 {
			t.Errorf("after handoffs, %d checks are forwarded, and %d without allowances", n, all)
		}
	})
}

func TestIdleHoldersSendNothing(t *testing.T) {
	machine.Sweep(t)
	calls := func(isBusy bool) (frames int64) {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t, func(c *node.Config) { c.Unfinalized = !isBusy })
			s.idle.Store(true)
			time.Sleep(time.Second)
			s.traffic.frames[callFrames].Store(0)
			time.Sleep(20 * time.Second)
			frames = s.traffic.frames[callFrames].Load()
		})
		return frames
	}
	if with, without := calls(true), calls(false); with > without+12 {
		t.Errorf("idle nodes send %d frames with allowances, and %d without", with, without)
	}
}

func TestOverageIsExactWithAllowances(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		s.mustWarm("soft", "ann")
		for i := warmed + 1; i <= 510; i++ {
			if d := s.ask(s.ready()[i%3], "soft", "ann", policy.Request{}); !d.Allowed || d.Overage != (i > 500) {
				t.Fatalf("request %d: %+v", i, d)
			}
			time.Sleep(25 * ms)
		}
	})
}

// Customers use up their quotas at all nodes, while these are replaced one by one.
func TestQuotasAreExactWithAllowances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		var customers sync.WaitGroup
		for i := range machine.Some(t, 4, 8, 40) {
			customers.Go(func() {
				random, local := draw(1, "customer", i), 0
				for used := int64(0); used <= shopQuota; time.Sleep(25 * ms) {
					nodes, cost := s.ready(), max(min(1+random.Int64N(3), shopQuota-used), 1)
					d := s.ask(nodes[random.IntN(len(nodes))], []string{"plan", "both"}[i%2], fmt.Sprint(i), policy.Request{Cost: cost})
					used += cost
					if d.Allowed != (used <= shopQuota) {
						t.Errorf("customer %d at %d: %+v", i, used, d)
					}
					// Twice the budget of four nodes, and the usage of one report interval.
					if off := d.Remaining - (shopQuota - used); d.Allowed && (off < 0 || off > 2*48+24) {
						t.Errorf("customer %d at %d: %d remaining", i, used, d.Remaining)
					}
					if d.DecidedBy == policy.Lease {
						local++
					}
				}
				if local < 100 {
					t.Errorf("customer %d: only %d of about 500 checks used an allowance", i, local)
				}
			})
		}
		for i := range 3 {
			time.Sleep(time.Second)
			s.start(name(3 + i))
			s.leave(name(i))
		}
		customers.Wait()
	})
}

func TestHolderOfAllowancesCrashes(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		holders := s.mustWarm("plan", "ann")
		s.crash(holders[0].name)
		const unreported, size = 1, 16
		left := int64(shopQuota - warmed + unreported)
		if d := s.ask(holders[1], "plan", "ann", policy.Request{Cost: left}); d.Allowed || d.Never {
			t.Errorf("got %+v, although the holder may only be cut off", d)
		}
		if d := s.ask(holders[1], "plan", "ann", policy.Request{Cost: left - size}); !d.Allowed {
			t.Errorf("got %+v for tokens that were never promised", d)
		}
		var timeouts, denials uint64
		for _, m := range s.ready() {
			timeouts += m.Stats().AllowanceTimeouts
			denials += m.Stats().AllowanceDenials
		}
		if stats := holders[1].Stats(); timeouts != 1 || denials != 1 || stats.AllowanceChecks == 0 {
			t.Errorf("counted %d timeouts, %d denials and %d checks", timeouts, denials, stats.AllowanceChecks)
		}
		time.Sleep(11 * time.Second)
		s.wantLeft(holders[1], "ann", size)
	})
}

func TestWriteOffCountsFromLastReport(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, func(c *node.Config) { c.Forget = time.Hour })
		holders := s.mustWarm("plan", "ann")
		time.Sleep(500 * ms)
		s.crash(holders[0].name)
		time.Sleep(10*time.Second + 10*ms)
		s.wantLeft(holders[1], "ann", shopQuota-warmed)
	})
}

func TestRemainingDoesNotRise(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		var customers sync.WaitGroup
		var local atomic.Int64
		const keys, requests = 30, 20
		for i := range keys {
			customers.Go(func() {
				random, name := draw(1, "customer", i), []string{"plan", "both", "slow"}[i%3]
				time.Sleep(time.Duration(i) * 7 * ms)
				last, left := int64(shopQuota), int64(shopQuota)
				for range requests {
					cost := 1 + random.Int64N(2)
					left -= cost
					d := s.ask(s.ready()[random.IntN(3)], name, fmt.Sprint(i), policy.Request{Cost: cost})
					if d.Remaining > last || d.Remaining < left || d.Remaining > left+1 {
						t.Errorf("%s/%d: %d remaining after %d, with %d left", name, i, d.Remaining, last, left)
					}
					last = d.Remaining
					if d.DecidedBy == policy.Lease {
						local.Add(1)
					}
					time.Sleep(time.Second)
				}
			})
		}
		customers.Wait()
		if local.Load() < keys*requests/3 {
			t.Errorf("only %d checks used an allowance", local.Load())
		}
	})
}

// A customer who stays just below the rate always finds a full bucket, however late the reports are.
func TestAllowancesRefillOnTime(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		local := 0
		for i := range 18 {
			d := s.ask(s.ready()[i%3], "paced", "ann", policy.Request{})
			if d.Remaining != 59 {
				t.Errorf("request %d: %+v", i, d)
			}
			if d.DecidedBy == policy.Lease {
				local++
			}
			time.Sleep(1020 * ms)
		}
		if local < 8 {
			t.Errorf("only %d checks used an allowance", local)
		}
	})
}

func TestUnchangedPoliciesKeepAllowances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		kept := s.mustWarm("api", "ann")
		lowered := s.mustWarm("plan", "ann")
		text := strings.Replace(shopPolicies, "1000/month", "8/month", 1)
		if _, err := kept[0].Apply(t.Context(), "policies", text); err != nil {
			t.Fatal(err)
		}
		for _, m := range kept {
			if d := s.ask(m, "api", "ann", policy.Request{}); d.DecidedBy != policy.Lease {
				t.Errorf("%s has lost its allowance: %+v", m.name, d)
			}
		}
		s.wantLeft(lowered[0], "ann", 8-warmed)
	})
}

func TestOwnerOfAllowancesCrashes(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		holder := s.mustWarm("plan", "ann")[0]
		owner := s.ask(holder, "plan", "ann", policy.Request{CheckOnly: true}).Node
		time.Sleep(500 * ms)
		s.ask(holder, "plan", "ann", policy.Request{Cost: 5})
		s.crash(owner)
		time.Sleep(3 * time.Second)
		s.wantLeft(holder, "ann", shopQuota-warmed-5)
	})
}

// TestRandomAllowances is TestRandom for many keys that are too slow for leases. The network is slow, is cut
// and breaks, recalls are lost, and nodes are paused.
func TestRandomAllowances(t *testing.T) {
	machine.Sweep(t)
	local, denied := 0, 0
	for seed := range uint64(max(*seeds, machine.Some(t, 2, 3, 12))) {
		synctest.Test(t, func(t *testing.T) {
			s := drawScenario(seed * 100)
			for s.setup.nodes < 2 || s.setup.nodes > 5 { // with more, no link would be busy
				s = drawScenario(s.seed + 1)
			}
			const keys = 40
			s.setup.delay = roughDelay(min(s.usual, 20*ms), s.longest, s.longer/20, seed)
			s.setup.groups, s.shares, s.costs = nil, nil, nil
			for i := range keys {
				limit := bucket.Limit{Count: 5, Per: time.Second, Burst: int64(64 << (i % 4))}
				g := &group{policy: fmt.Sprint("p", i%4), key: fmt.Sprint(i), limits: []bucket.Limit{limit}}
				s.setup.groups = append(s.setup.groups, g)
				s.shares = append(s.shares, 1.0/keys)
				s.costs = append(s.costs, []int64{1, 3, 30}[i%3])
			}
			s.setup.policies = policiesOf(s.setup.groups...)
			s.perSec = 30 * keys
			st, _ := random(t, s)
			local += st.all.admittedBy[policy.Lease]
			denied += st.all.checks - st.all.admitted
		})
	}
	if t.Logf("%d checks were admitted locally, and %d denied", local, denied); local < 500 || denied < 500 {
		t.Error("too few to show anything")
	}
}

// Nodes are added to a fleet with three seats, so that owners step down while guests hold their allowances.
func TestGuestsHoldAllowances(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, func(c *node.Config) {
			c.MaxOwners = 3
			c.Store = nil
		})
		isGuest := func(m *member) bool { return m.Stats().OwnedPartitions == 0 }
		var joining sync.WaitGroup
		joining.Go(func() {
			for i := range 4 {
				time.Sleep(time.Second)
				s.start(name(3 + i))
			}
		})
		const keys = 5
		used, local := int64(0), make(map[*member]int)
		for ; used < 400; used++ {
			time.Sleep(25 * ms)
			nodes := s.ready()
			m := nodes[int(used)%len(nodes)]
			for key := range keys {
				if s.ask(m, "plan", fmt.Sprint(key), policy.Request{}).DecidedBy == policy.Lease && used >= 330 {
					local[m]++
				}
			}
		}
		joining.Wait()
		if !slices.ContainsFunc(s.ready()[:3], isGuest) {
			t.Error("no owner has stepped down")
		}
		for _, m := range s.ready() {
			if isGuest(m) && local[m] < 40 {
				t.Errorf("guest %s decided only %d of its last 50 checks", m.name, local[m])
			}
		}
		for key := range keys {
			s.wantLeft(s.ready()[key], fmt.Sprint(key), shopQuota-used)
		}
	})
}

package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
)

const paidPolicies = `version: 1
policies:
  credits: {key: [k], limits: {requests: {credits: 1000000}}, usage: {units: [requests]}}
  once: {key: [k], limits: {requests: {credits: 1000000}}, usage: {units: [requests]}}
  quota: {key: [k], limits: [{quota: 1M/month}], usage: {units: [requests]}}
  sliding: {key: [k], limits: [{rate: 1000/d, algorithm: sliding_window}], usage: {units: [requests]}}
  plan: {key: [k], with: [wallet], consistency: direct, limits: [{quota: 1M/month}], usage: {units: [requests]}}
  wallet: {key: [k], limits: {requests: {credits: 1000000}}, usage: {units: [requests]}}
  blocked: {key: [k], with: [spent], limits: {requests: {credits: 1000000}}, usage: {units: [requests]}}
  spent: {key: [k], consistency: direct, limits: [{rate: 30/d}]}
  flooded: {key: [k], limits: [{rate: 30/d}]}
`

// A partialFault is one that leaves most of a cluster working.
type partialFault struct {
	name     string
	deadline time.Duration // 0 is the default
	inject   func(*fleet)
	// hidden is set if the deadline outlasts the fault, so that not even credits may be denied.
	hidden  bool
	crashes bool
}

var partialFaults = []partialFault{
	{name: "stall within the deadline", deadline: 2 * time.Second, hidden: true, inject: (*fleet).stall},
	{name: "stall beyond the deadline", inject: (*fleet).stall},
	{name: "packet loss", inject: (*fleet).losePackets},
	{name: "packet loss with a long deadline", deadline: time.Second, inject: (*fleet).losePackets},
	{name: "broken link", deadline: time.Second, inject: (*fleet).breakLink},
	{name: "crash", crashes: true, inject: func(f *fleet) {
		f.unload(f.get(name(2)))
		time.Sleep(3 * time.Second) // it never returns, so its bills must be complete
		f.crash(name(2))
		time.Sleep(4 * time.Second)
	}},
}

// stall holds back all frames of one node after another, each for less than a takeover needs.
func (f *fleet) stall() {
	for _, m := range f.living() {
		heal := f.cut(m.name)
		time.Sleep(700 * ms)
		heal()
		time.Sleep(time.Second)
	}
}

// losePackets imitates TCP on a lossy network: one direction of a link stops until a retransmission arrives.
func (f *fleet) losePackets() {
	all := f.living()
	for range 40 {
		order := f.random.Perm(len(all))
		from, to := all[order[0]].name, all[order[1]].name
		f.network.Cut(from, to)
		timeouts := []time.Duration{200 * ms, 200 * ms, 600 * ms, 1400 * ms}
		time.AfterFunc(timeouts[f.random.IntN(len(timeouts))], func() { f.network.Heal(from, to) })
		time.Sleep(100 * ms)
	}
	time.Sleep(1400 * ms)
}

// breakLink separates two nodes, which both still reach the third.
func (f *fleet) breakLink() {
	f.network.Cut(name(0), name(1))
	f.network.Cut(name(1), name(0))
	time.Sleep(7 * time.Second)
	f.network.Heal(name(0), name(1))
	f.network.Heal(name(1), name(0))
}

// TestChargedAsAdmitted compares usage and bills with what callers were told, in both directions. Every answer
// arrives in the end unless a node crashes, so they must be equal.
func TestChargedAsAdmitted(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for _, fault := range partialFaults {
		for seed := range fleetSeeds(t) {
			passed := t.Run(fmt.Sprint(fault.name, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newPaidFleet(t, seed, fault.deadline)
					time.Sleep(time.Second)
					f.faulty.Store(true)
					fault.inject(f.fleet)
					time.Sleep(time.Second)
					f.faulty.Store(false)
					time.Sleep(time.Second)
					f.stop.Store(true)
					f.loading.Wait()
					f.awaitBills()
					f.audit(fault)
				})
			})
			if !passed {
				break
			}
		}
	}
}

// A paidFleet is three nodes under the load of a paid API.
type paidFleet struct {
	*fleet
	sink      receiver.Sink
	customers []*customer
	meters    []*meter.Meter
	faulty    atomic.Bool
}

// paidInterval is the mean time between the checks of a key.
const paidInterval = 100 * ms

func newPaidFleet(t *testing.T, seed uint64, deadline time.Duration) *paidFleet {
	policies, err := policy.Parse("limits", []byte(paidPolicies))
	if err != nil {
		t.Fatal(err)
	}
	f := new(paidFleet)
	f.fleet = newFleet(t, seed, nil, func(c *node.Config) {
		m, err := meter.Open(meter.Config{Dir: t.TempDir(), Sink: &f.sink, Interval: 2 * time.Second, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close(context.Background()) })
		c.Policies = policies
		c.Meter = m
		f.meters = append(f.meters, m)
		c.Deadline = deadline
		c.FailureTimeout = 3 * time.Second
		c.Ring.Partitions = 13
	})
	for i := range 3 {
		f.start(name(i))
	}
	f.settle()
	time.Sleep(3 * time.Second)
	for i := range 9 {
		key := fmt.Sprint(i)
		for _, policies := range [][]string{{"credits"}, {"once"}, {"quota"}, {"sliding"}, {"plan", "wallet"}} {
			f.serve(key, policies)
		}
		f.exhaust("spent", key)
		f.exhaust("flooded", key)
		blocked := &customer{policy: "blocked", key: key}
		f.customers = append(f.customers, blocked)
		f.keepDenying(blocked.request())
		f.keepDenying(policy.Request{Policy: "flooded", Key: key})
	}
	return f
}

// repeat calls check at random nodes until the fleet stops, without waiting for answers.
func (f *paidFleet) repeat(check func(at *member, n int)) {
	r := rand.New(rand.NewPCG(f.random.Uint64(), 1))
	f.loading.Go(func() {
		for n := 0; !f.stop.Load(); n++ {
			ready := f.ready()
			at := ready[r.IntN(len(ready))]
			f.loading.Go(func() { check(at, n) })
			time.Sleep(paidInterval/2 + time.Duration(r.Int64N(int64(paidInterval))))
		}
	})
}

// serve sends checks that name the first policy, and are charged under all.
func (f *paidFleet) serve(key string, policies []string) {
	var charged []*customer
	for _, name := range policies {
		charged = append(charged, &customer{policy: name, key: key})
	}
	f.customers = append(f.customers, charged...)
	f.repeat(func(at *member, n int) {
		if policies[0] == "quota" { // the load of one node is enough for allowances
			at = f.get(name(0))
		}
		req := charged[0].request()
		if req.Policy == "once" {
			req.ID = fmt.Sprint(n)
		}
		wasFaulty := f.faulty.Load()
		d, err := at.Check(context.Background(), req)
		if d.Degraded && !wasFaulty && !f.faulty.Load() {
			f.t.Errorf("%v: a fallback has decided without a fault", charged[0])
		}
		for _, c := range charged {
			c.record(d, err)
		}
	})
}

// exhaust uses up a key, and has every node deny it once.
func (f *paidFleet) exhaust(name, key string) {
	all := f.living()
	for i, m := range append(all, all[0]) {
		d, err := m.Check(context.Background(), policy.Request{Policy: name, Key: key, Cost: 30})
		if err != nil || d.Allowed != (i == 0) {
			f.t.Fatalf("%s/%s at %s: %+v, %v", name, key, m.name, d, err)
		}
	}
}

func (f *paidFleet) keepDenying(req policy.Request) {
	f.repeat(func(at *member, _ int) {
		if d, _ := at.Check(context.Background(), req); d.Allowed {
			f.t.Errorf("%s has admitted an exhausted key of %s, by %v", at.name, req.Policy, d.DecidedBy)
		}
	})
}

// awaitBills waits until refunds, debts and usage events have arrived.
func (f *paidFleet) awaitBills() {
	began := time.Now()
	for _, m := range f.meters {
		for m.Stats().Waiting > 0 && time.Since(began) < time.Minute {
			time.Sleep(time.Second)
		}
	}
	time.Sleep(3 * time.Second)
}

func (f *paidFleet) audit(fault partialFault) {
	var lostAnswers, overcharged, admitted, local, failedClosed int64
	for _, m := range f.living() {
		lostAnswers += int64(m.Stats().LostAnswers)
	}
	_, bills := f.sink.Report(f.t)
	for _, c := range f.customers {
		var mayLose, mayAdd int64
		if fault.crashes {
			mayLose = int64(time.Duration(moment) / (paidInterval / 2))
			switch c.policy {
			case "quota": // the budget of its allowances
				mayAdd = 32 / customerCost
				mayLose += mayAdd
			case "blocked": // the last snapshot may have the hold of one check, but not its release
				mayAdd = 1
			}
		}
		over := c.overcharge(f.t, f.living()[0].Node)
		if over < -mayLose || over > mayAdd+lostAnswers {
			f.t.Errorf("%v: %d admitted, and %+d charged", c, c.admitted.Load(), over)
		}
		overcharged += max(over-mayAdd, 0)
		var billed int64
		fmt.Sscan(bills[c.key+" "+c.policy+" requests"], &billed)
		if want := customerCost * c.admitted.Load(); billed != want {
			f.t.Errorf("%v: billed %d, want %d", c, billed, want)
		}
		wrong := c.denied.Load() + c.unknown.Load()
		if hasShare := c.policy == "quota" || c.policy == "sliding"; hasShare || fault.hidden {
			wrong += c.failedClosed.Load()
		}
		if wrong > 0 {
			f.t.Errorf("%v: %d requests that fit were denied or have failed", c, wrong)
		}
		admitted += c.admitted.Load()
		local += c.local.Load()
		failedClosed += c.failedClosed.Load()
	}
	f.t.Logf("%d admitted, %d of them from allowances; %d failed closed; %d overcharged, %d answers lost",
		admitted, local, failedClosed, overcharged, lostAnswers)
	if overcharged > lostAnswers || (lostAnswers > 0 && !fault.crashes) {
		f.t.Error("want no answer lost without a crash, and at most one charge too many for each")
	}
	if local == 0 {
		f.t.Error("the load uses no allowances")
	}
}

// The first attempt of a check takes the last credits during a stall, so the owner denies its retry.
func TestStallDoesNotDenyLastCredits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPaidFleet(t, 1, 2*time.Second)
		f.stop.Store(true)
		f.loading.Wait()
		time.AfterFunc(700*ms, f.cut(name(1)))
		for i := range 20 {
			f.loading.Go(func() {
				req := policy.Request{Policy: "credits", Key: fmt.Sprint("last", i), Cost: 1_000_000}
				if d, err := f.get(name(0)).Check(t.Context(), req); err != nil || !d.Allowed {
					t.Errorf("%s: %+v, %v", req.Key, d, err)
				}
			})
		}
		f.loading.Wait()
	})
}

// The cost fits the limit but no local share, and the owner admits it after the deadline.
func TestCheckThatShareDeniesIsNotCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPaidFleet(t, 1, 100*ms)
		f.stop.Store(true)
		f.loading.Wait()
		f.slow.Store(int64(80 * ms))
		time.AfterFunc(200*ms, func() { f.slow.Store(0) })
		var denied atomic.Int64
		for i := range 20 {
			f.loading.Go(func() {
				req := policy.Request{Policy: "quota", Key: fmt.Sprint("large", i), Cost: 900_000, ID: "first"}
				if d, _ := f.get(name(0)).Check(t.Context(), req); d.Allowed {
					return
				}
				denied.Add(1)
				time.Sleep(2 * time.Second)
				req.ID = "second"
				if d, err := f.get(name(0)).Check(t.Context(), req); err != nil || !d.Allowed {
					t.Errorf("%s: %+v, %v", req.Key, d, err)
				}
			})
		}
		f.loading.Wait()
		if denied.Load() == 0 {
			t.Error("no share has denied a check")
		}
	})
}

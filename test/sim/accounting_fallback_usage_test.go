package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

const waitingPolicies = `policies: {
  quota: {key: [k], consistency: direct, limits: [{name: short, quota: 30/min}, {name: long, quota: 300/day}]},
  fixed: {key: [k], consistency: direct, limits: [
    {name: short, rate: 30/min, algorithm: fixed_window}, {name: long, quota: 300/day}]},
  log: {key: [k], consistency: direct, limits: [
    {name: short, rate: 30/min, algorithm: sliding_window}, {name: long, quota: 300/day}]}}`

// waitingFleet returns three nodes at the start of a minute.
func waitingFleet(t *testing.T, change func(*node.Config)) *fleet {
	g := &fleetGroup{policy: "p", key: "x", limits: []bucket.Limit{{Count: 1, Per: time.Hour, Burst: 10}}}
	f := newFleet(t, 1, []*fleetGroup{g}, change)
	for _, name := range []string{"a", "b", "c"} {
		f.start(name)
	}
	f.settle()
	f.apply(waitingPolicies)
	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
	return f
}

// cutOffFleet returns three nodes, of which "a" has no quorum until heal is called.
func cutOffFleet(t *testing.T) (f *fleet, heal func()) {
	f = waitingFleet(t, nil)
	heal = f.cut("a")
	time.Sleep(5 * time.Second)
	return f, heal
}

// What a fallback has admitted counts in the window in which it was admitted, not in that of its delivery.
func TestFallbackUsageStaysInItsWindow(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		f, heal := cutOffFleet(t)
		var reqs []policy.Request
		for _, name := range []string{"quota", "fixed", "log"} {
			reqs = append(reqs, policy.Request{Policy: name, Key: "plain"}, policy.Request{Policy: name, Key: "id", ID: name})
		}
		for _, req := range reqs {
			req.Cost = 7
			if d, err := f.get("a").Check(t.Context(), req); err != nil || !d.Allowed || !d.Degraded {
				t.Fatalf("%+v: %+v, %v", req, d, err)
			}
		}
		time.Sleep(125 * time.Second) // longer than request IDs are remembered
		heal()
		time.Sleep(20 * time.Second)
		for _, req := range reqs {
			usage, err := f.get("b").Usage(t.Context(), policy.Request{Policy: req.Policy, Key: req.Key})
			if err != nil {
				t.Fatal(err)
			}
			if short, long := usage.Limits[0].Used, usage.Limits[1].Used; short != "0" || long != "7" {
				t.Errorf("%s %s: %s used of the minute and %s of the day, want 0 and 7", req.Policy, req.Key, short, long)
			}
		}
	})
}

// A refund that follows its check at the same node finds the charge, however soon the owner is back.
func TestRefundFindsFallbackUsage(t *testing.T) {
	machine.Sweep(t)
	t.Run("one key", func(t *testing.T) { testRefundAfterFallback(t, "quota") })
	t.Run("several keys", func(t *testing.T) { testRefundAfterFallback(t, "") })
}

func testRefundAfterFallback(t *testing.T, policyName string) {
	synctest.Test(t, func(t *testing.T) {
		f, heal := cutOffFleet(t)
		a := f.get("a")
		var open []policy.Request
		for i := range 20 {
			req := policy.Request{Policy: policyName, Attributes: map[string]string{"k": fmt.Sprint(i)}, Cost: 7}
			if d, err := a.Check(t.Context(), req); err != nil || !d.Allowed || !d.Degraded {
				t.Fatalf("%+v, %v", d, err)
			}
			open = append(open, req)
		}
		heal()
		done := make(chan struct{})
		for _, req := range open {
			go func() {
				defer func() { done <- struct{}{} }()
				look := policy.Request{Policy: req.Policy, Attributes: req.Attributes, CheckOnly: true}
				for d, _ := a.Check(t.Context(), look); d.Degraded; d, _ = a.Check(t.Context(), look) {
					time.Sleep(time.Millisecond)
				}
				req.Refund = true
				if _, err := a.Check(t.Context(), req); err != nil {
					t.Error(err)
				}
				time.Sleep(3 * time.Second)
				if d, err := a.Check(t.Context(), look); err != nil || d.Remaining != 30 {
					t.Errorf("%s: %d of 30 remain after the refund, %v", req.Attributes, d.Remaining, err)
				}
			}()
		}
		for range open {
			<-done
		}
	})
}

// A refund fails at once if its owner is known to be down, and leaves the rest of a batch its time.
func TestRefundDoesNotAwaitDeadOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := waitingFleet(t, func(c *node.Config) { c.Deadline = 50 * ms })
		a := f.get("a")
		req := requestOwnedBy(t, f.get("b"))
		f.crash("b")
		time.Sleep(20 * ms)
		if d, err := a.Check(t.Context(), req); err != nil || !d.Allowed || !d.Degraded {
			t.Fatalf("the check: %+v, %v", d, err)
		}
		req.Refund = true
		began := time.Now()
		if _, err := a.Check(t.Context(), req); err == nil || time.Since(began) > 0 {
			t.Errorf("the refund returns %v after %v, want an error at once", err, time.Since(began))
		}
	})
}

// requestOwnedBy returns a request for 7 of the quota of an unused key.
func requestOwnedBy(t *testing.T, owner *member) policy.Request {
	for i := 0; ; i++ {
		d, err := owner.Check(t.Context(), policy.Request{Policy: "quota", Key: fmt.Sprint(i), CheckOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		if d.Node == owner.name {
			return policy.Request{Policy: "quota", Key: fmt.Sprint(i), Cost: 7}
		}
	}
}

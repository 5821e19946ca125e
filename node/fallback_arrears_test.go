package node

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/base/arrears"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestDebtsAreChargedBeforeLeaving(t *testing.T) {
	machine.Sweep(t)
	nodes := realCluster(t, 2, soon)
	spread(t, nodes)
	req := policy.Request{Policy: "api", Key: "ann"}
	before := remaining(t, nodes[0], req)
	owe(t, nodes[1], req, 3)
	if err := nodes[1].Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	nodes[1].Close()
	if after := remaining(t, nodes[0], req); after != before-3 {
		t.Errorf("%d tokens remain of %d, want 3 fewer", after, before)
	}
}

// While Redis is down, a quota admits only as many keys as can be charged later.
func TestQuotaIsDeniedAtFullRedisBacklog(t *testing.T) {
	defer func(was int) { arrears.MaxAdmitted = was }(arrears.MaxAdmitted)
	arrears.MaxAdmitted = 100
	for name, decide := range map[string]func(*Node, policy.Request) (policy.Decision, error){
		"check": func(n *Node, req policy.Request) (policy.Decision, error) { return n.Check(ctx, req) },
		"reserve": func(n *Node, req policy.Request) (policy.Decision, error) {
			r, err := n.Reserve(ctx, policy.ReserveRequest{Request: req, Begin: true})
			return r.Decision, err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes, store := strictCluster(t, 1)
			admits := func(policyName string, key int) bool {
				d, err := decide(nodes[0], policy.Request{Policy: policyName, Key: fmt.Sprint(key)})
				if err != nil || !d.Degraded {
					t.Fatalf("%s: %+v, %v", name, d, err)
				}
				return d.Allowed
			}
			store.set(gone)
			keys := 0
			for keys < 200 && admits("wide", keys) {
				keys++
			}
			if keys != arrears.MaxAdmitted || !admits("spend", 0) {
				t.Errorf("%s: the quota admitted %d keys, want %d; a rate must admit more", name, keys, arrears.MaxAdmitted)
			}
			store.set(fine)
			for strictStats(nodes[0].engine).DebtsOpen > 0 {
				time.Sleep(time.Second)
			}
			if left := store.left(t, nodes[0], "wide", fmt.Sprint(keys-1)); left != 999_999_999 {
				t.Errorf("%s: the last key has %d left, want it charged once", name, left)
			}
		})
	}
}

// A settlement that can be neither delivered nor kept fails, and counts once when its caller retries it.
func TestSettlementIsRefusedAtFullBacklog(t *testing.T) {
	defer func(was int) { arrears.MaxAdmitted = was }(arrears.MaxAdmitted)
	arrears.MaxAdmitted = 8
	synctest.Test(t, func(t *testing.T) {
		nodes, store := strictCluster(t, 1)
		n := nodes[0]
		var ids, refused []string
		for range 15 {
			r, err := n.Reserve(ctx, policy.ReserveRequest{Request: policy.Request{Policy: "wide", Key: "ann"}, Begin: true})
			if err != nil || !r.Allowed {
				t.Fatalf("%+v, %v", r, err)
			}
			ids = append(ids, r.ID)
		}
		used := map[string]int64{policy.Requests: 3}
		store.set(gone)
		for _, id := range ids {
			if _, err := n.Settle(ctx, id, used); errors.Is(err, policy.ErrUnavailable) {
				refused = append(refused, id)
			} else if err != nil {
				t.Fatal(err)
			}
		}
		if len(refused) != 5 {
			t.Fatalf("%d settlements were refused, want 5", len(refused))
		}
		if _, err := n.Extend(ctx, refused[0], used); !errors.Is(err, policy.ErrUnavailable) {
			t.Errorf("an extension: %v, want it refused", err)
		}
		store.set(fine)
		time.Sleep(5 * time.Second)
		for _, id := range refused {
			if _, err := n.Settle(ctx, id, used); err != nil {
				t.Fatal(err)
			}
		}
		if left := store.left(t, n, "wide", "ann"); left != 1_000_000_000-45 {
			t.Errorf("%d are left, want 45 used", left)
		}
	})
}

// While Redis is down, costs that are known only afterwards still limit their key, and count once.
func TestChargesLimitWithoutRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, store := strictCluster(t, 1)
		n := nodes[0]
		after := set(t, "policies: {after: {key: [k], consistency: strict, on_unreachable: local, cost: {after: true}, limits: [{rate: 1/d, burst: 1000}]}}")
		if err := n.SetPolicies(after, Source{}); err != nil {
			t.Fatal(err)
		}
		store.set(gone)
		for key, cost := range map[string]int64{"ann": 300, "bob": 1000} {
			if d, err := n.Check(ctx, policy.Request{Policy: "after", Key: key, Cost: cost}); err != nil || !d.Allowed || !d.Degraded {
				t.Fatalf("the charge of %s: %+v, %v", key, d, err)
			}
			if d, err := n.Check(ctx, policy.Request{Policy: "after", Key: key, CheckOnly: true}); err != nil || d.Allowed != (cost < 1000) {
				t.Errorf("the next request of %s: %+v, %v", key, d, err)
			}
		}
		store.set(fine)
		time.Sleep(5 * time.Second)
		d, err := n.Check(ctx, policy.Request{Policy: "after", Key: "ann", CheckOnly: true})
		if err != nil || d.DecidedBy != policy.Redis || d.Remaining != 700 {
			t.Errorf("%+v, %v; want 700 left in Redis", d, err)
		}
	})
}

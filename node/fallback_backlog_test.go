package node

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

func startSmallMeters(t *testing.T, network *mem.Network, size, maxWaiting int) ([]*Node, *receiver.Sink) {
	sink := new(receiver.Sink)
	return startCluster(t, network, size, func(_ int, c *Config) {
		c.Policies = set(t, `policies: {api: {key: [user], limits: [{quota: 1M/year}], usage: true,
			tiers: {staff: {unlimited: true}}}}`)
		c.Ring.Partitions, c.TableBytes = 7, 64<<10
		c.Meter = openMeter(t, meter.Config{Sink: sink, MaxWaiting: maxWaiting, DenyWhenFull: true})
	}), sink
}

func wantRequestsBilled(t *testing.T, sink *receiver.Sink, after time.Duration, want int) {
	t.Helper()
	time.Sleep(after)
	if r, got := sink.Report(t); !r.IsWhole() || got["ann api requests"] != fmt.Sprint(want) {
		t.Errorf("billed %v with gaps %+v, want %d", got, r.Gaps, want)
	}
}

// Only requests that are not degraded are retried, because only they are promised to count once.
func TestRequestIDsAreBilledAtEveryBound(t *testing.T) {
	machine.Sweep(t)
	for name, tt := range map[string]struct {
		tier                 string // an unlimited tier needs no memory for request IDs
		requests, maxWaiting int
		degrades             bool
	}{
		"pending claims":      {"", 150, 128, false},
		"request IDs":         {"", 500, 0, true},
		"memory for attempts": {"staff", 500, 0, false},
		"table":               {"staff", 2000, 400, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes, sink := startSmallMeters(t, new(mem.Network), 1, tt.maxWaiting)
				synctest.Wait() // until the meter has its arbiter
				var remembered []policy.Request
				for i := range tt.requests {
					req := policy.Request{Policy: "api", Key: "ann", ID: fmt.Sprint(i), Attributes: attributes{"tier": tt.tier}}
					if d := check(t, nodes[0], req); !d.Allowed {
						t.Fatalf("request %d: %+v", i, d)
					} else if !d.Degraded {
						remembered = append(remembered, req)
					}
				}
				degraded := uint64(tt.requests - len(remembered))
				if counted := nodes[0].Stats().UnrememberedIDs; (degraded > 0) != tt.degrades || counted != degraded {
					t.Errorf("%d decisions are degraded, and %d are counted", degraded, counted)
				}
				time.Sleep(5 * time.Second)
				for _, req := range remembered {
					check(t, nodes[0], req)
				}
				wantRequestsBilled(t, sink, 6*time.Minute, tt.requests)
			})
		})
	}
}

func TestClaimsOutlastTheirTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(mem.Network)
		nodes, sink := startSmallMeters(t, network, 2, 20)
		network.Cut("n2", "n1")
		for i := range 100 {
			check(t, nodes[0], policy.Request{Policy: "api", Key: "ann", ID: fmt.Sprint(i), Attributes: attributes{"tier": "staff"}})
		}
		time.Sleep(10 * time.Second)
		if nodes[0].Stats().Usage.Waiting == 0 {
			t.Error("no claim is waiting for the unreachable owner")
		}
		network.Heal("n2", "n1")
		wantRequestsBilled(t, sink, 3*time.Minute, 100)
	})
}

func TestReservationsAreRefusedRatherThanUnbilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, sink := startSmallMeters(t, new(mem.Network), 2, 4)
		var ids []string
		for i := range 10 {
			req := policy.ReserveRequest{Request: policy.Request{Policy: "api", Key: "ann"}, Begin: true}
			res, err := nodes[i/5].Reserve(ctx, req)
			if err != nil || res.Allowed != (i%5 < 4) {
				t.Fatalf("reservation %d: %+v, %v", i, res, err)
			}
			if res.Allowed {
				ids = append(ids, res.ID)
			}
		}
		used := map[string]int64{policy.Requests: 3}
		for i, id := range ids[:4] {
			_, extendErr := nodes[1].Extend(ctx, id, map[string]int64{policy.Requests: 2})
			_, settleErr := nodes[1].Settle(ctx, id, used)
			for _, err := range []error{extendErr, settleErr} {
				if errors.Is(err, policy.ErrUnavailable) != (i >= 2) {
					t.Errorf("reservation %d at the other node: %v", i, err)
				}
			}
		}
		time.Sleep(5 * time.Second)
		for _, id := range ids[2:] {
			if _, err := nodes[1].Settle(ctx, id, used); err != nil {
				t.Error(err)
			}
		}
		wantRequestsBilled(t, sink, 3*time.Minute, 3*len(ids))
	})
}

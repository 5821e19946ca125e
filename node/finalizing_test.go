package node

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
	"github.com/drossel-dev/drossel/transport/mem"
)

func bearerRequest(name, id string, cost int64) policy.Request {
	return policy.Request{Policy: name, ID: id, Cost: cost, Attributes: map[string]string{"api_key": "Bearer k"}}
}

func (c spelledCluster) send(via int, req policy.Request) policy.Decision {
	c.t.Helper()
	d, err := c.nodes[via%3].Check(c.t.Context(), req)
	if err != nil || d.Degraded || !d.Allowed {
		c.t.Errorf("%+v: %+v, %v", req, d, err)
	}
	return d
}

// wantLeft checks what remains, also after the former bucket was looked at again.
func (c spelledCluster) wantLeft(name string, want int64) {
	c.t.Helper()
	look := bearerRequest(name, "", 1)
	look.CheckOnly = true
	for via, wait := range []time.Duration{0, 61 * time.Second} {
		time.Sleep(wait)
		if d := c.send(via, look); d.Remaining != want {
			c.t.Errorf("after %v, %d remain, want %d", wait, d.Remaining, want)
		}
	}
}

func forSpelled(t *testing.T, names []string, test func(c spelledCluster, name string)) {
	machine.Heavy(t)
	for _, name := range names {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(startSpelled(t), name) }) })
	}
}

func TestCheckIsRepeatedAcrossFinalizing(t *testing.T) {
	forSpelled(t, []string{"quota", "both", "strict", "sharded", "user"}, func(c spelledCluster, name string) {
		for round := range 3 {
			for i := range 8 {
				d := c.send(i+round, bearerRequest(name, fmt.Sprint(i), 2))
				if round > 0 && name != "sharded" && name != "user" && d.Remaining != 84 {
					c.t.Errorf("a repetition is answered with %+v, want 84 remaining", d)
				}
			}
			c.finalize()
		}
		c.wantLeft(name, 84)
	})
}

// A repetition may reach a node that has not yet learned of the finalizing.
func TestCheckIsRepeatedAtUnfinalizedNode(t *testing.T) {
	forSpelled(t, []string{"quota", "both", "strict", "sharded", "user"}, func(c spelledCluster, name string) {
		c.finalize()
		c.nodes[1].cl.SetVersion(cluster.Base)
		for i := range 8 {
			for via := range 3 {
				c.send(via, bearerRequest(name, fmt.Sprint(i), 2))
			}
		}
		c.nodes[1].cl.SetVersion(cluster.Latest)
		c.wantLeft(name, 84)
	})
}

func TestRefundIsRepeatedAcrossFinalizing(t *testing.T) {
	forSpelled(t, []string{"quota", "strict"}, func(c spelledCluster, name string) {
		c.send(0, bearerRequest(name, "", 30))
		refund := bearerRequest(name, "id", 10)
		refund.Refund = true
		c.send(0, refund)
		c.finalize()
		if d := c.send(1, refund); d.Remaining != 80 {
			c.t.Errorf("the repetition: %+v", d)
		}
		c.wantLeft(name, 80)
	})
}

func TestReservationIsRepeatedAcrossFinalizing(t *testing.T) {
	forSpelled(t, []string{"quota", "both", "strict", "sharded"}, func(c spelledCluster, name string) {
		req := policy.ReserveRequest{Request: bearerRequest(name, "id", 10), Begin: true}
		first := reserve(c.t, c.nodes[0], req)
		c.finalize()
		for via, r := range []policy.Reservation{reserve(c.t, c.nodes[1], req), first} {
			s, err := c.nodes[via].Settle(c.t.Context(), r.ID, map[string]int64{policy.Requests: 15})
			if err != nil || s.Repeated != (via == 1) {
				c.t.Errorf("settlement %d: %+v, %v", via+1, s, err)
			}
		}
		time.Sleep(100 * time.Second) // the excess is charged to the former bucket
		c.wantLeft(name, 85)
	})
}

func TestReservationIsOpenWhileFinalizing(t *testing.T) {
	machine.SkipRace(t) // most of it is simulated idle time
	names := []string{"quota", "bucket", "sliding", "first", "both", "strict", "sharded"}
	forSpelled(t, names, func(c spelledCluster, name string) {
		open := func(cost int64, begin bool) string {
			req := policy.ReserveRequest{Request: bearerRequest(name, "", cost), Begin: begin}
			return reserve(c.t, c.nodes[0], req).ID
		}
		settled, cancelled := open(8, true), open(8, true)
		open(8, false) // it expires
		c.finalize()
		time.Sleep(3 * time.Second)
		look := bearerRequest(name, "", 1)
		look.CheckOnly = true
		if d := c.send(1, look); d.Remaining != 76 && name != "sharded" {
			c.t.Errorf("%d remain, want the open estimates to count", d.Remaining)
		}
		_, err := c.nodes[1].Settle(c.t.Context(), settled, map[string]int64{policy.Requests: 3})
		if err = errors.Join(err, c.nodes[2].Cancel(c.t.Context(), cancelled)); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(100 * time.Second)
		if name == "bucket" {
			c.wantLeft(name, 96) // its usage is rounded up
		} else {
			c.wantLeft(name, 97)
		}
	})
}

// TestFormerBucketIsErasedAfterADay checks that the former bucket and its ledger are erased a day after
// finalizing.
func TestFormerBucketIsErasedAfterADay(t *testing.T) {
	machine.SkipRace(t) // most of it is simulated idle time
	forSpelled(t, []string{"quota", "strict"}, func(c spelledCluster, name string) {
		r := reserve(c.t, c.nodes[0], policy.ReserveRequest{Request: bearerRequest(name, "", 10), Begin: true})
		c.finalize()
		c.wantLeft(name, 90)
		if _, err := c.nodes[1].Settle(c.t.Context(), r.ID, map[string]int64{policy.Requests: 3}); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(100 * time.Second)
		c.wantLeft(name, 97)
		for _, n := range c.nodes {
			n.cl.SetFinalizedAt(time.Now().Add(-25 * time.Hour).Unix())
		}
		for range 2 {
			time.Sleep(100 * time.Second)
			c.wantLeft(name, 97)
		}
		c.nodes[0].cl.SetVersion(cluster.Base) // so that it asks the former bucket
		if d := c.check(0, name, "Bearer k", 1); d.Remaining != 99 {
			c.t.Errorf("the former bucket: %+v", d)
		}
	})
}

func TestSlotsSurviveFinalizing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSpelled(t)
		take := func(via int, id string, want bool) policy.Reservation {
			t.Helper()
			r, err := c.nodes[via].Reserve(t.Context(), policy.ReserveRequest{Request: bearerRequest("slots", id, 1), Life: time.Hour})
			if err != nil || r.Allowed != want {
				t.Fatalf("request %q: %+v, %v", id, r.Decision, err)
			}
			return r
		}
		take(0, "old", true)
		c.finalize()
		old, young := take(1, "old", true), take(1, "young", true)
		take(2, "young", true)
		time.Sleep(time.Minute)
		take(2, "", false)
		for _, r := range []policy.Reservation{old, young} {
			if err := c.nodes[2].Cancel(t.Context(), r.ID); err != nil {
				t.Fatal(err)
			}
			take(0, "", true)
			take(0, "", false)
		}
	})
}

func TestRepetitionAcrossFinalizingIsBilledOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		c := spelledCluster{t, startCluster(t, new(mem.Network), 3, func(_ int, c *Config) {
			c.Unfinalized, c.Meter, c.Ring.Partitions = true, openMeter(t, meter.Config{Sink: sink}), 31
			c.Policies = set(t, `api_keys: {keys: [{hash: `+policy.HashKey("k").String()+`, user: ann}]}
policies:
  quota: {key: [api_key], limits: [{quota: 100/year}], usage: {subject: user}}`)
		})}
		for via := range 2 {
			c.send(via, bearerRequest("quota", "check", 1))
			r := reserve(t, c.nodes[via], policy.ReserveRequest{Request: bearerRequest("quota", "call", 10), Begin: true})
			if c.finalize(); via == 1 {
				if _, err := c.nodes[2].Settle(t.Context(), r.ID, map[string]int64{policy.Requests: 4}); err != nil {
					t.Fatal(err)
				}
			}
		}
		time.Sleep(2 * time.Minute)
		if _, got := sink.Report(t); !maps.Equal(got, map[string]string{"ann quota requests": "5"}) {
			t.Errorf("the bill is %v, want 5 requests", got)
		}
	})
}

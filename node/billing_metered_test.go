package node

import (
	"encoding/base64"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

func openMeter(t testing.TB, cfg meter.Config) *meter.Meter {
	t.Helper()
	cfg.Dir, cfg.Logger = t.TempDir(), slog.New(slog.DiscardHandler)
	m, err := meter.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close(ctx) })
	return m
}

// metering plays something at two nodes, and returns the events, after a look at their totals.
func metering(t *testing.T, policies string, want map[string]string, play func(t *testing.T, a, b *Node)) (events []meter.Event) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		nodes := startCluster(t, new(mem.Network), 2, func(_ int, c *Config) {
			c.Policies, c.Meter, c.Ring.Partitions = set(t, policies), openMeter(t, meter.Config{Sink: sink}), 31
		})
		play(t, nodes[0], nodes[1])
		time.Sleep(121 * time.Second)
		r, got := sink.Report(t)
		if diff := cmp.Diff(want, got); diff != "" || !r.IsWhole() || r.Repeats > 0 {
			t.Errorf("-want +got:\n%s%+v", diff, r)
		}
		for _, n := range nodes {
			if s := n.Stats().Usage; s.Waiting > 0 {
				t.Errorf("%s: %+v", n.Name(), s)
			}
		}
		events = sink.Events()
	})
	return events
}

func TestAllEntryPointsAreMetered(t *testing.T) {
	const policies = `exempt: [{route: /healthz}]
policies:
  api:   {key: [user], limits: [{quota: 1000/month}], tiers: {staff: {unlimited: true}}, usage: true}
  pair:  {key: [user], when: {tenant: present}, limits: [{quota: 1000/month}], with: [firm]}
  firm:  {key: [tenant], on_missing: skip, limits: [{quota: 1000/month}], usage: {exact: true}}
  tried: {key: [user], when: {route: /new}, limits: [{quota: 1/month}], shadow: true, usage: true}`
	want := map[string]string{"ann api requests": "63", "staff api requests": "5000", "acme firm requests": "14", "ann tried requests": "9"}
	metering(t, policies, want, func(t *testing.T, a, b *Node) {
		ann := func(cost int64) policy.Request { return policy.Request{Policy: "api", Key: "ann", Cost: cost} }
		pair := policy.Request{Policy: "pair", Key: "ann", Attributes: attributes{"tenant": "acme"}, Cost: 7}
		h, _ := b.Handle("api")
		h.Check(ctx, ann(1))
		check(t, a, ann(2+100))
		check(t, b, policy.Request{Policy: "api", Key: "ann", Cost: 100, Refund: true})
		check(t, a, policy.Request{Attributes: attributes{"user": "ann"}, Cost: 4})
		a.CheckBatch(ctx, []policy.Request{ann(8), ann(2000), pair})
		b.CheckBatch(ctx, []policy.Request{ann(16)})
		b.CheckTogether(ctx, []policy.Request{ann(32), pair})
		check(t, a, policy.Request{Policy: "api", Key: "staff", Attributes: attributes{"tier": "staff"}, Cost: 5000})
		check(t, a, policy.Request{Policy: "tried", Key: "ann", Cost: 9})

		// None of these is usage.
		check(t, a, ann(999))
		a.CheckTogether(ctx, []policy.Request{pair, ann(999)})
		check(t, a, policy.Request{Policy: "api", Key: "ann", CheckOnly: true})
		check(t, a, policy.Request{Policy: "api", Key: "ann", Attributes: attributes{"route": "/healthz"}})
		check(t, a, policy.Request{Policy: "in code", Key: "ann", Limit: &bucket.Limit{Burst: 5}})
		if _, err := a.Check(ctx, policy.Request{Policy: "api", Key: "staff", Attributes: attributes{"tier": "staff"}, Cost: 1 << 62}); !errors.Is(err, policy.ErrInvalid) {
			t.Errorf("a cost out of range, of a key that nothing limits: %v", err)
		}
	})
}

func TestRepeatedRequestIsMeteredOnce(t *testing.T) {
	const policies = "policies: {api: {key: [user], limits: [{quota: 22/month}], usage: {per: request}}}"
	events := metering(t, policies, map[string]string{"ann api requests": "21", "bob api requests": "20"}, func(t *testing.T, a, b *Node) {
		for _, n := range []*Node{a, a, b, a} {
			check(t, n, policy.Request{Policy: "api", Key: "ann", Cost: 20, ID: "first"})
			check(t, n, policy.Request{Policy: "api", Key: "bob", Cost: 20, ID: "first"})
			time.Sleep(25 * time.Second)
		}
		check(t, a, policy.Request{Policy: "api", Key: "ann", Cost: 5, ID: "denied"})
		check(t, a, policy.Request{Policy: "api", Key: "ann"})
	})
	if len(events) != 3 || events[0].Data.Request != "first" || events[2].Time.Sub(events[0].Time) < 100*time.Second {
		t.Errorf("%+v", events)
	}
}

func TestReservationsAreMetered(t *testing.T) {
	machine.Heavy(t)
	const policies = `prices: {default: {out: 0.1}, large: {out: 3}}
policies:
  chat:
    key: [tenant, model]
    limits: {out: 1M/month}
    tiers: {staff: {unlimited: true}}
    cost: {estimate: 100, unit: out, by: model, weights: {large: 2}}
    usage: {units: [out, price]}`
	want := make(map[string]string)
	for tenant, of := range map[string][2]string{
		"settled": {"14", "0.000021000"}, "staff": {"14", "0.000021000"}, "broken off": {"14", "0.000021000"}, "long": {"14", "0.000021000"},
		"unsaid": {"200", "0.000300000"}, "abandoned": {"600", "0.000900000"},
		"abandoned at a": {"600", "0.000900000"}, "abandoned at b": {"600", "0.000900000"},
	} {
		want[tenant+" chat out"], want[tenant+" chat price"] = of[0], of[1]
	}
	events := metering(t, policies, want, func(t *testing.T, a, b *Node) {
		open := func(tenant string, begin bool) string {
			r := reserve(t, a, policy.ReserveRequest{Begin: begin, Request: policy.Request{Attributes: attributes{"tenant": tenant, "tier": tenant, "model": "large"}}})
			text, _ := base64.RawURLEncoding.DecodeString(r.ID)
			if _, asked := r.Costs["out"]; !asked || strings.Contains(string(text), "large") {
				t.Errorf("%s: %+v", tenant, r)
			}
			return r.ID
		}
		used := map[string]int64{"out": 7}
		for _, tenant := range []string{"settled", "staff"} {
			id := open(tenant, true)
			b.Settle(ctx, id, used)
			time.Sleep(time.Second)
			a.Settle(ctx, id, map[string]int64{"out": 9})
			b.Cancel(ctx, id)
		}
		b.Settle(policy.AsEstimate(ctx), open("broken off", true), used)
		b.Settle(ctx, open("unsaid", true), nil)
		b.Cancel(ctx, open("cancelled", true))
		open("never begun", false)
		b.Extend(ctx, open("abandoned", false), map[string]int64{"out": 300})
		for tenant, at := range map[string][2]*Node{"abandoned at a": {b, a}, "abandoned at b": {a, b}} {
			id := open(tenant, false)
			at[0].Extend(ctx, id, map[string]int64{"out": 200})
			at[1].Extend(ctx, id, map[string]int64{"out": 300})
		}
		id := open("long", true)
		for range 2 {
			time.Sleep(9 * time.Minute)
			r, _ := b.Begin(ctx, id)
			id = r.ID
		}
		b.Settle(ctx, id, used)
	})
	for _, e := range events {
		if want := e.Subject == "broken off" || e.Subject == "unsaid" || strings.HasPrefix(e.Subject, "abandoned"); e.Data.Estimated != want || e.Data.Model != "large" {
			t.Errorf("%s", e.JSON)
		}
	}
}

// TestUnrecordableUsage checks that with a full spool, or without a meter, exact policies deny and consume
// nothing, while other policies admit.
func TestUnrecordableUsage(t *testing.T) {
	machine.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		sink.Away.Store(true)
		for _, m := range []*meter.Meter{nil, openMeter(t, meter.Config{Sink: sink, SpoolBytes: 1})} {
			n := start(t, Config{Meter: m, Policies: set(t, `policies:
  loose: {key: [user], limits: [{quota: 10/month}], usage: true}
  exact: {key: [user], limits: [{quota: 10/month}], usage: {exact: true}}`)})
			for range 3 {
				if d := check(t, n, policy.Request{Policy: "loose", Key: "ann"}); !d.Allowed {
					t.Errorf("%+v", d)
				}
				time.Sleep(61 * time.Second)
			}
			req := policy.Request{Policy: "exact", Key: "ann"}
			once := policy.Request{Policy: "exact", Key: "ann", ID: "job-1"}
			for _, d := range []policy.Decision{
				check(t, n, once), reserve(t, n, policy.ReserveRequest{Request: once, Begin: true}).Decision,
				check(t, n, req), reserve(t, n, policy.ReserveRequest{Request: req, Begin: true}).Decision,
				n.CheckBatch(ctx, []policy.Request{req})[0].Decision, n.CheckTogether(ctx, []policy.Request{req})[0].Decision,
			} {
				if d.Allowed || !d.Degraded || d.RetryAfter == 0 {
					t.Errorf("%+v", d)
				}
			}
			u, err := n.Usage(ctx, req)
			if s := n.Stats().Usage; err != nil || u.Limits[0].Used != "0" || s.Denied != 6 || (s.Unmetered == 3) != (m == nil) {
				t.Errorf("%+v, %v, %+v", u, err, s)
			}
		}
	})
}

var meteredRequests = map[string]policy.Request{
	"key":        {Key: "acme"},
	"attributes": {Attributes: attributes{"tenant": "acme", "tier": "pro", "model": "large"}, Costs: map[string]int64{"out": 300}},
}

func meteredHandle(t testing.TB, usage string) *Handle {
	n := start(t, Config{
		Meter:    openMeter(t, meter.Config{}),
		Policies: set(t, "units: [out]\npolicies: {api: {key: [tenant], limits: [{rate: 1000M/s}], usage: "+usage+"}}"),
	})
	h, err := n.Handle("api")
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestMeteringDoesNotAllocate(t *testing.T) {
	machine.SkipRace(t)
	h := meteredHandle(t, "true")
	for name, req := range meteredRequests {
		if n := testing.AllocsPerRun(10_000, func() { h.Check(ctx, req) }); n > 0 {
			t.Errorf("by %s: %v allocations", name, n)
		}
	}
}

// BenchmarkMetering makes the same checks with and without metering, in turns.
func BenchmarkMetering(b *testing.B) {
	for _, of := range [][2]string{{"key", "true"}, {"attributes", "true"}, {"key", "{exact: true}"}} {
		b.Run(of[0]+" "+of[1], func(b *testing.B) {
			const rounds = 1000
			handles, req := [...]*Handle{meteredHandle(b, "false"), meteredHandle(b, of[1])}, meteredRequests[of[0]]
			var took [2]time.Duration
			for b.Loop() {
				for i, h := range handles {
					begun := time.Now()
					for range rounds {
						if d, err := h.Check(ctx, req); err != nil || !d.Allowed {
							b.Fatal(d, err)
						}
					}
					took[i] += time.Since(begun)
				}
			}
			b.ReportMetric(float64(took[0])/float64(b.N*rounds), "ns/check")
			b.ReportMetric(float64(took[1]-took[0])/float64(b.N*rounds), "ns/metering")
		})
	}
}

// BenchmarkMeteringFloor only finds tier, model and one unit in the maps of a request, and adds to two sums: no metering by attributes can do less.
func BenchmarkMeteringFloor(b *testing.B) {
	req := meteredRequests["attributes"]
	var sums [2]atomic.Int64
	for b.Loop() {
		sums[0].Add(int64(len(req.Attributes["tier"]) + len(req.Attributes["model"])))
		sums[1].Add(req.Costs["out"])
	}
}

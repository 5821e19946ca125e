package sim

import (
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

var (
	clientRate  = bucket.Limit{Count: 400, Per: time.Second, Burst: 400, OwnerLoss: bucket.LossEmpty}
	clientStock = bucket.Limit{Count: 1, Per: time.Hour, Burst: 10_000}
)

// TestClientsAreExact: four clients ask for three times the limit. Whatever happens, no more is admitted than by one bucket, and afterwards the
// second client gets most of its share, and decides most checks itself.
func TestClientsAreExact(t *testing.T) {
	machine.Heavy(t)
	for name, tt := range map[string]struct {
		fault func(f *fleet, owner string, all []*outsider)
		lie   func(*drosselv1.LeaseRequest)
	}{
		"no fault":          {},
		"a client crashes":  {fault: func(_ *fleet, _ string, all []*outsider) { all[0].cut.Store(true); all[0].rests.Store(true) }},
		"a client is cut":   {fault: func(_ *fleet, _ string, all []*outsider) { all[0].cut.Store(true) }},
		"messages are lost": {fault: func(_ *fleet, _ string, all []*outsider) { all[0].loses.Store(20); all[2].loses.Store(20) }},
		"the owner crashes": {fault: func(f *fleet, owner string, _ []*outsider) { f.crash(owner) }},
		"the owner is cut":  {fault: func(f *fleet, owner string, _ []*outsider) { time.AfterFunc(time.Second, f.cut(owner)) }},
		"the key moves":     {fault: func(f *fleet, owner string, _ []*outsider) { f.start("d"); f.leave(owner) }},
		"a flood after a rest": {fault: func(_ *fleet, _ string, all []*outsider) {
			for _, o := range all {
				o.rests.Store(true)
				time.AfterFunc(1500*time.Millisecond, func() { o.rests.Store(false) })
			}
		}},
		"one claims more demand": {lie: func(r *drosselv1.LeaseRequest) { r.Purse.TokensPerSecond *= 100; r.Purse.ChecksPerSecond *= 100 }},
		"one never reports":      {lie: func(r *drosselv1.LeaseRequest) { r.Purse.Spent, r.Purse.Left = 0, 0 }},
	} {
		t.Run(name, func(t *testing.T) {
			withClients(t, clientRate, func(t *testing.T, f *fleet, g *fleetGroup) {
				var all []*outsider
				for _, o := range []*outsider{{lie: tt.lie}, {}, {}, {}} {
					all = append(all, f.drive(f.dial(o), g, 300))
				}
				if time.Sleep(1500 * time.Millisecond); tt.fault != nil {
					tt.fault(f, f.look(g).Node, all)
				}
				time.Sleep(5 * time.Second)
				o := all[1]
				had, before := o.admitted.Load(), o.Stats()
				time.Sleep(3 * time.Second)
				got, s := o.admitted.Load()-had, o.Stats()
				local := float64(s.ByLease-before.ByLease) / float64(s.Checks-before.Checks)
				t.Logf("%d too many; %d of a share of 300; %.2f decided in the client", g.over(), got, local)
				if g.over() > 0 || got < 150 || local < 0.6 {
					t.Fail()
				}
				if name == "the key moves" && local < 0.9 {
					t.Error("the answers of the stopped node have ended the client's lease")
				}
			})
		})
	}
}

// TestClientCloses: whichever node a client knows, it gets a lease. After Close no token is missing, and the nodes have counted every check.
func TestClientCloses(t *testing.T) {
	withClients(t, clientStock, func(t *testing.T, f *fleet, g *fleetGroup) {
		var admitted, counted int64
		for _, m := range f.living() {
			o, req := f.dial(&outsider{}, m.name), g.request()
			req.Cost = 3
			d, want := o.repeat(t, req, time.Second), f.look(g)
			want.DecidedBy, want.Remaining, want.ResetAfter = policy.Lease, d.Remaining, d.ResetAfter
			want.Limits = nil
			if o.Close(); d != want || o.Stats().ByLease < 50 {
				t.Errorf("through %s: %+v, want %+v; %+v", m.name, d, want, o.Stats())
			}
			if _, err := o.Check(t.Context(), req); err == nil {
				t.Error("a closed client decides")
			}
			admitted += o.admitted.Load()
		}
		time.Sleep(time.Second)
		for _, m := range f.living() {
			counted += int64(m.Stats().Policies[0].Allowed) - 1 // for each there was a look
		}
		if left := f.look(g).Remaining; left != clientStock.Burst-3*admitted || counted != admitted {
			t.Errorf("%d checks of 3 tokens were admitted and %d counted, and %d tokens are left", admitted, counted, left)
		}
	})
}

// TestClientLeaseFollowsChanges checks that a client with a full lease soon stops admitting requests that a node
// would deny.
func TestClientLeaseFollowsChanges(t *testing.T) {
	machine.Heavy(t)
	for name, tt := range map[string]struct {
		within time.Duration
		change func(f *fleet, o *outsider)
	}{
		"breaker":  {300 * time.Millisecond, func(f *fleet, _ *outsider) { f.get("a").OpenBreaker(f.t.Context(), "hot", "") }},
		"policies": {300 * time.Millisecond, func(f *fleet, _ *outsider) { f.apply("policies: {hot: {key: [k], limits: [{rate: 0/s}]}}") }},
		"block": {300 * time.Millisecond, func(f *fleet, _ *outsider) {
			f.get("a").AddBlock(f.t.Context(), netip.MustParsePrefix("203.0.113.0/24"), time.Time{}, false)
		}},
		"key limits": {350 * time.Millisecond, func(f *fleet, _ *outsider) {
			f.get("a").SetLimits(f.t.Context(), []policy.KeyLimits{{Policy: "hot", Key: "one", Text: `{"limits": [{"name": "l0", "rate": "0/s"}]}`}})
		}},
		"no answer": {time.Second, func(_ *fleet, o *outsider) { o.cut.Store(true) }},
	} {
		t.Run(name, func(t *testing.T) {
			withClients(t, clientStock, func(t *testing.T, f *fleet, g *fleetGroup) {
				o, cheap := f.dial(&outsider{}), g.request()
				cheap.Attributes["ip"] = "203.0.113.7"
				dear := cheap
				dear.Cost = 20
				o.repeat(t, dear, time.Second)
				for calls := o.Stats().LeaseCalls; o.Stats().LeaseCalls == calls; { // until the purse is filled
					o.repeat(t, dear, time.Millisecond)
				}
				tt.change(f, o)
				if d := o.repeat(t, cheap, time.Millisecond); d.DecidedBy != policy.Lease {
					t.Fatalf("it has no lease: %+v", d)
				}
				if d := o.repeat(t, cheap, tt.within+10*time.Millisecond); d.Allowed {
					t.Errorf("after %v: %+v", tt.within, d)
				}
			})
		})
	}
}

// TestClientDecidesOnlyPlainChecks checks that a client decides locally only those checks that need nothing but
// tokens.
func TestClientDecidesOnlyPlainChecks(t *testing.T) {
	machine.Heavy(t)
	const rate = "limits: [{rate: 1000/s}]"
	withClients(t, clientStock, func(t *testing.T, f *fleet, _ *fleetGroup) {
		for i, tt := range []struct {
			file, policy string
			req          policy.Request
			old, leased  bool
		}{
			{policy: rate, leased: true},
			{policy: rate, req: policy.Request{MaxWait: time.Second}, leased: true},
			{policy: "limits: [{rate: 1000/s}, {quota: 1M/month}]", leased: true},
			{policy: rate, old: true},
			{policy: rate, req: policy.Request{ID: "x"}},
			{policy: rate, req: policy.Request{CheckOnly: true}},
			{policy: rate, req: policy.Request{Refund: true}},
			{policy: rate, req: policy.Request{Limit: &clientStock}},
			{policy: rate, file: "api_keys: {}, "},
			{policy: rate, file: "exempt: [{route: [/a]}], "},
			{policy: rate + ", usage: true"},
			{policy: rate + ", max_wait: 1s"},
			{policy: rate + ", sample: 10%"},
			{policy: rate + ", with: [other]"},
			{policy: "limits: [{rate: 1000/s, consistency: direct}]"},
			{policy: "limits: [{rate: 1000/s, algorithm: sliding_window}]"},
			{policy: "limits: [{rate: 1000/s}, {name: trial, rate: 5/s, shadow: true}]"},
			{policy: "limits: [{quota: 1M/month, overage: 20%}]"},
		} {
			f.apply(fmt.Sprintf("%spolicies: {hot: {key: [k], %s}, other: {key: [k], %s}}", tt.file, tt.policy, rate))
			tt.req.Policy, tt.req.Attributes = "hot", map[string]string{"k": fmt.Sprint(i), "route": "/a"}
			o := f.dial(&outsider{old: tt.old})
			o.repeat(t, tt.req, 600*time.Millisecond)
			if o.Close(); o.Stats().ByLease > 0 != tt.leased || o.Stats().ByFallback > 0 || !tt.leased && o.Stats().LeaseCalls > 1 {
				t.Errorf("%+v: %+v", tt, o.Stats())
			}
		}
	})
}

// TestClientDenialsAreRecorded checks that a client's denials are counted and have an ID that nodes can explain,
// even if the limit is too small for leases.
func TestClientDenialsAreRecorded(t *testing.T) {
	machine.Heavy(t)
	for _, burst := range []int64{5, 100} {
		withClients(t, bucket.Limit{Count: 1, Per: time.Hour, Burst: burst}, func(t *testing.T, f *fleet, g *fleetGroup) {
			o := f.dial(&outsider{})
			o.repeat(t, g.request(), 4*time.Second)
			for range 3 {
				d := o.repeat(t, g.request(), time.Millisecond)
				if _, err := f.get("a").Why(t.Context(), d.Denial, ""); err != nil || d.Allowed || d.RetryAfter <= 0 {
					t.Errorf("%+v: %v", d, err)
				}
			}
			o.Close()
			s, denied := o.Stats(), uint64(0)
			for _, m := range f.living() {
				denied += m.Stats().Policies[0].Denied
			}
			if o.admitted.Load() != burst || denied != s.Checks-uint64(burst) || s.ByLease < s.Checks*2/3 {
				t.Errorf("%d of %d admitted, %d denials counted: %+v", o.admitted.Load(), burst, denied, s)
			}
		})
	}
}

// TestClientFindsOwners: known keys take no hop, and do not wait for an owner that has stopped answering.
func TestClientFindsOwners(t *testing.T) {
	withClients(t, clientStock, func(t *testing.T, f *fleet, g *fleetGroup) {
		o := f.dial(&outsider{})
		round := func() (hops uint64) {
			var checks sync.WaitGroup
			for i := range 60 {
				checks.Go(func() { o.Check(t.Context(), policy.Request{Policy: g.policy, Key: fmt.Sprint(i)}) })
				synctest.Wait()
			}
			checks.Wait()
			for _, m := range f.living() {
				hops += m.Stats().Policies[0].Forwarded
			}
			return hops
		}
		for range 6 {
			round()
		}
		if before, after := round(), round(); after-before > 15 {
			t.Errorf("%d of 60 checks took a hop", after-before)
		}
		o.silent.Store("a")
		if round(); o.Stats().ByFallback != 2 {
			t.Errorf("%d checks had no answer, want those of two calls", o.Stats().ByFallback)
		}
	})
}

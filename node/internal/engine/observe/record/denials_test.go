package record

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/denials"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// request returns a request of a user and its key. attributes are pairs of name and value.
func (f *fixture) request(policyName, user string, attributes ...string) (*rules.Key, *policy.Request) {
	req := &policy.Request{Policy: policyName, Attributes: map[string]string{"user": user}}
	for pair := range slices.Chunk(attributes, 2) {
		req.Attributes[pair[0]] = pair[1]
	}
	return &rules.Key{Plan: f.rule(policyName).Plans(req).Enforced, ID: f.cl.BucketID([]byte(user)), Cost: 1}, req
}

// deny records a denial by the policy "api", and returns its ID.
func (f *fixture) deny(degraded bool, user string, attributes ...string) policy.DenialID {
	k, req := f.request("api", user, attributes...)
	d := policy.Decision{DecidedBy: policy.Owner, Policy: "api", LimitName: "requests", Degraded: degraded}
	f.denials.Denied(k, 0, req, &d)
	return d.Denial
}

func (f *fixture) find(id policy.DenialID) *denials.Denial {
	f.Helper()
	d := f.denials.Log().Find(time.Now(), id)
	if d == nil {
		f.Fatalf("denial %v was not kept", id)
	}
	return d
}

func TestDenialIsKept(t *testing.T) {
	run(t, func(f *fixture) {
		id := f.deny(false, "ann", "tenant", "acme", "route", "/a", "ip", "192.0.2.1")
		d := f.find(id)
		r := d.Request
		if r.Key != "ann" || r.Tenant != "acme" || r.Route != "/a" || r.Caller != "ann" {
			f.Errorf("request = %+v", r)
		}
		if !d.Shared || d.Cost != 1 || d.Rule == nil || d.Rule.Burst != 100 || time.Since(d.Since) != time.Hour {
			f.Errorf("denial = %+v", d)
		}
		k, _ := f.request("api", "ann")
		if latest := k.Plan.DenialsOf("requests").Latest.Load(); latest == nil || latest.ID != id {
			f.Errorf("latest denial of the limit = %+v, want %v", latest, id)
		}
	})
}

func TestRepeatedDenialsShareAnID(t *testing.T) {
	run(t, func(f *fixture) {
		first := f.deny(false, "ann", "tenant", "acme")
		if id := f.deny(false, "ann", "tenant", "acme", "route", "/other"); id != first {
			f.Errorf("a repeat has ID %v, want %v", id, first)
		}
		for name, id := range map[string]policy.DenialID{
			"another key":    f.deny(false, "bob", "tenant", "acme"),
			"a fallback":     f.deny(true, "ann", "tenant", "acme"),
			"another tenant": f.deny(false, "ann", "tenant", "other"),
		} {
			if id == first || f.find(id).Count != 1 {
				f.Errorf("the denial of %s shares an ID", name)
			}
		}
		if id := f.deny(false, "ann", "tenant", "acme"); id != first || f.find(first).Count != 3 {
			f.Errorf("a repeat after other denials has ID %v, count %d; want %v, 3", id, f.find(id).Count, first)
		}
		time.Sleep(time.Second)
		if f.deny(false, "ann", "tenant", "acme") == first {
			f.Error("the ID is still shared after a second")
		}
		if k, _ := f.request("api", "ann"); k.Plan.DenialsOf("requests").Sum() != 7 {
			f.Errorf("%d denials counted, want 7", k.Plan.DenialsOf("requests").Sum())
		}
	})
}

func TestDenialsAreOnlyCountedWithoutKeep(t *testing.T) {
	run(t, func(f *fixture) {
		f.denials = NewDenials(DenialsConfig{Cluster: f.cl, Rules: f.active})
		k, req := f.request("api", "ann")
		d := admitted("api")
		f.denials.Denied(k, 0, req, &d) // ignored
		id := f.deny(false, "ann")
		f.denials.Forget("api", []string{"ann"})
		if n := k.Plan.DenialsOf("requests").Sum(); n != 1 || id != d.Denial {
			f.Errorf("%d denials with ID %v, want 1 without an ID", n, id)
		}
	})
}

func TestBreakerDenialHasItsOwnID(t *testing.T) {
	run(t, func(f *fixture) {
		other := policy.Decision{DecidedBy: policy.MissingKey, Policy: "api"}
		breaker := policy.Decision{DecidedBy: policy.Breaker, Policy: "api"}
		f.denials.Denied(nil, 0, nil, &other)
		f.denials.Denied(nil, 0, nil, &breaker)
		if text := f.find(breaker.Denial).Breaker; breaker.Denial == other.Denial || text != "opened for api" {
			f.Errorf("IDs %v and %v, text %q", breaker.Denial, other.Denial, text)
		}
	})
}

func TestForget(t *testing.T) {
	run(t, func(f *fixture) {
		ann, bob := f.deny(false, "ann"), f.deny(false, "bob")
		f.denials.Forget("api", []string{"ann"})
		if d := f.denials.Log().Find(time.Now(), ann); d != nil || f.find(bob).Request.Key != "bob" {
			f.Errorf("%+v is still kept", d)
		}
	})
}

func (f *fixture) consumers(k *rules.Key, limit string) denials.Tally {
	l := denials.Limit{Key: k.ID, Policy: k.Plan.Name, Name: limit}
	return f.denials.Log().Sum(l, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
}

func TestConsumersAreTalliedBeyondHalf(t *testing.T) {
	run(t, func(f *fixture) {
		for _, c := range []struct {
			caller          string
			cost, remaining int64
		}{{"early", 50, 50}, {"batch", 30, 20}, {"web", 5, 15}} {
			k, req := f.request("api", "ann", "caller", c.caller)
			d := admitted("api")
			k.Cost, d.Limit, d.Remaining, d.Window = c.cost, 100, c.remaining, time.Hour
			f.denials.Admitted(k, req, &d)
		}
		k, _ := f.request("api", "ann")
		got := f.consumers(k, "requests")
		if got.Taken != 35 || len(got.Callers) != 2 || got.Callers[0].Name != "batch" || got.Callers[0].Taken != 30 {
			f.Errorf("tally = %+v, want 30 of batch and 5 of web", got)
		}
		if name := f.denials.Log().Names.Of(k.ID); name != "ann" {
			f.Errorf("name of the key = %q", name)
		}
	})
}

// A decision describes one limit. That another is more than half used is found in the background.
func TestConsumersOfOtherLimits(t *testing.T) {
	run(t, func(f *fixture) {
		k, req := f.request("two", "ann")
		f.denials.toWatch <- *k // Admitted does so at random
		synctest.Wait()
		d := policy.Decision{Allowed: true, Policy: "two", LimitName: "short", Limit: 100, Remaining: 99}
		f.denials.Admitted(k, req, &d)
		if short, long := f.consumers(k, "short").Taken, f.consumers(k, "long").Taken; short != 0 || long != 1 {
			f.Errorf("tallied %d of the short limit and %d of the long one, want 0 and 1", short, long)
		}
	})
}

func TestSampleOneIn(t *testing.T) {
	for _, tt := range []struct{ limit, cost, want int64 }{
		{100, 1, 1}, {8191, 1, 1}, {8192, 1, 2}, {1e6, 1, 128}, {1e6, 1000, 1}, {1e12, 1, 256}, {1, 100, 1},
	} {
		if got := sampleOneIn(tt.limit, tt.cost); got != tt.want {
			t.Errorf("sampleOneIn(%d, %d) = %d, want %d", tt.limit, tt.cost, got, tt.want)
		}
	}
}

func TestSpanOf(t *testing.T) {
	now := time.Date(2030, 1, 1, 12, 20, 0, 0, time.UTC)
	for _, tt := range []struct {
		limit       bucket.Limit
		back, ahead time.Duration
	}{
		{bucket.Limit{Count: 1, Burst: 1, Per: time.Second}, minSpan, minSpan},
		{bucket.Limit{Count: 1, Burst: 1, Per: time.Hour}, time.Hour, 15 * time.Minute},
		{bucket.Limit{Algorithm: bucket.FixedWindow, Count: 1, Burst: 1, Per: time.Hour}, 20 * time.Minute, 40 * time.Minute},
	} {
		if since, ends := spanOf(&tt.limit, now); now.Sub(since) != tt.back || ends.Sub(now) != tt.ahead {
			t.Errorf("%+v: from %v to %v, want -%v to +%v", tt.limit, since, ends, tt.back, tt.ahead)
		}
	}
}

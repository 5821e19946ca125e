package single_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/single"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func start(t testing.TB, cfg single.Config) *single.Limiter {
	t.Helper()
	l, err := single.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Start(context.Background()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func policies(t testing.TB, text string) *policy.Set {
	t.Helper()
	set, err := policy.Parse("test.yaml", []byte("version: 1\n"+text))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

const hourly = "policies: {api: {key: [user], limits: [{rate: 1/h}]}}"

// TestLifecycle checks that checks are accepted from Start until Close, even after Leave.
func TestLifecycle(t *testing.T) {
	l, err := single.New(single.Config{Policies: policies(t, hourly)})
	if err != nil {
		t.Fatal(err)
	}
	takes := func(want bool) {
		t.Helper()
		_, err := l.Check(t.Context(), policy.Request{Policy: "api", Key: "ann"})
		if took := err == nil; took != want || !took && !errors.Is(err, policy.ErrUnavailable) {
			t.Errorf("a check: %v, want taken: %v", err, want)
		}
	}
	takes(false)
	if err := l.Start(t.Context()); err != nil || l.Ready() != nil {
		t.Error(err, l.Ready())
	}
	if l.Start(t.Context()) == nil {
		t.Error("it starts twice")
	}
	takes(true)
	if err := l.Leave(t.Context()); err != nil || l.Ready() == nil {
		t.Error(err, "and it is ready after Leave")
	}
	takes(true)
	for range 2 {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}
	takes(false)
}

// TestNeedsNode: policies that need more than one process are refused, by New and later.
func TestNeedsNode(t *testing.T) {
	l := start(t, single.Config{Policies: policies(t, hourly)})
	for text, want := range map[string]string{
		"policies: {api: {key: [user], consistency: strict, limits: [{rate: 1/h}]}}":                                  "api is strict",
		"policies: {api: {key: [user], limits: [{rate: 1/h, durable: true}]}}":                                        "api is durable",
		"policies: {api: {key: [user], limits: [{rate: 1/h}], tiers: {pro: {limits: [{rate: 2/h, durable: true}]}}}}": "api is durable",
		"api_keys: {}\npolicies: {api: {key: [user], limits: [{rate: 1/h}]}}":                                         "api_keys lists no keys",
	} {
		set := policies(t, text)
		_, err := single.New(single.Config{Policies: set})
		for _, err := range []error{err, l.SetPolicies(set, policy.Source{})} {
			if !errors.Is(err, single.ErrNeedsNode) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want that %s", text, err, want)
			}
		}
	}
	if _, err := single.New(single.Config{TableBytes: 1000}); !errors.Is(err, single.ErrConfig) || errors.Is(err, single.ErrNeedsNode) {
		t.Errorf("a table of 1000 bytes: %v", err)
	}
	if l.Policies().Len() != 1 {
		t.Error("the policies have changed")
	}
}

// TestFullTable checks that a key that does not fit into the table is still limited, and that its decisions
// report the fallback.
func TestFullTable(t *testing.T) {
	l := start(t, single.Config{Policies: policies(t, hourly), TableBytes: 4 << 20})
	for i := range 200_000 {
		req := policy.Request{Policy: "api", Key: fmt.Sprint("user-", i)}
		d, err := l.Check(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		if !d.Degraded {
			continue
		}
		again, err := l.Check(t.Context(), req)
		if !d.Allowed || d.DecidedBy != policy.Local || err != nil || again.Allowed || !again.Degraded {
			t.Errorf("key %d: %+v, and then %+v, %v", i, d, again, err)
		}
		return
	}
	t.Error("the table is never full")
}

func TestFullTableIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l := start(t, single.Config{
			Policies: policies(t, hourly), TableBytes: 4 << 20, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		for i := range 100_000 {
			if _, err := l.Check(t.Context(), policy.Request{Policy: "api", Key: fmt.Sprint(i)}); err != nil {
				t.Fatal(err)
			}
			if i%10_000 == 0 {
				time.Sleep(2 * time.Second)
			}
		}
		l.Close()
		if n := strings.Count(log.String(), "table of buckets is full"); n != 1 {
			t.Errorf("%d warnings, want 1:\n%s", n, &log)
		}
	})
}

// TestFullTableWithSeveralKeys checks that CheckTogether and reservations are still limited if their keys do not
// fit into the table.
func TestFullTableWithSeveralKeys(t *testing.T) {
	l := start(t, single.Config{TableBytes: 4 << 20, Policies: policies(t, "units: [tokens]\npolicies: "+
		"{api: {key: [user], limits: [{rate: 1/h}]}, chat: {key: [user], limits: [{unit: tokens, rate: 100/h}]}}")})
	number := 0
	next := func(what string, do func(key string) policy.Decision) {
		t.Helper()
		for range 200_000 {
			number++
			key := fmt.Sprint("user-", number)
			if d := do(key); !d.Degraded {
				continue
			} else if again := do(key); !d.Allowed || again.Allowed || !again.Degraded {
				t.Errorf("%s: %+v, and then %+v", what, d, again)
			}
			return
		}
		t.Errorf("%s: the table is never full", what)
	}
	next("a check", func(key string) policy.Decision {
		d, err := l.Check(t.Context(), policy.Request{Policy: "api", Key: key})
		if err != nil {
			t.Fatal(err)
		}
		return d
	})
	next("together", func(key string) policy.Decision {
		r := l.CheckTogether(t.Context(), []policy.Request{{Policy: "api", Key: key}, {Policy: "api", Key: "somebody", CheckOnly: true}})
		if r[0].Err != nil {
			t.Fatal(r[0].Err)
		}
		return r[0].Decision
	})
	next("a reservation", func(key string) policy.Decision {
		r, err := l.Reserve(t.Context(), policy.ReserveRequest{Request: policy.Request{Policy: "chat", Key: key, Costs: map[string]int64{"tokens": 60}}})
		if err != nil {
			t.Fatal(err)
		}
		if r.Allowed && r.Costs["tokens"] < 5 {
			t.Fatalf("%+v: want more reserved", r)
		}
		if r.Allowed && r.Degraded {
			for range 30 { // as many as there is room for
				more, err := l.Reserve(t.Context(), policy.ReserveRequest{Request: policy.Request{Policy: "chat", Key: key, Costs: map[string]int64{"tokens": 60}}})
				if err != nil {
					t.Fatal(err)
				}
				if !more.Allowed {
					break
				}
			}
			if _, err := l.Settle(t.Context(), r.ID, map[string]int64{"tokens": 10}); err != nil {
				t.Error(err)
			}
		}
		return r.Decision
	})
}

// TestNoAllocations: a check by handle allocates nothing, as at a node.
func TestNoAllocations(t *testing.T) {
	l := start(t, single.Config{Policies: policies(t, hourly)})
	h, err := l.Handle("api")
	if err != nil {
		t.Fatal(err)
	}
	ctx := context.Background()
	if n := testing.AllocsPerRun(1000, func() {
		if _, err := h.Check(ctx, policy.Request{Key: "ann"}); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkCheck compares a check by handle with one at a node that is alone, in rounds that alternate.
func BenchmarkCheck(b *testing.B) {
	set := policies(b, "policies: {api: {key: [user], limits: [{rate: 1000/s, burst: 1000000000000000}]}}")
	n, err := node.New(node.Config{Policies: set})
	if err != nil {
		b.Fatal(err)
	}
	if err := n.Start(b.Context()); err != nil {
		b.Fatal(err)
	}
	defer n.Close()
	atNode, err := n.Handle("api")
	if err != nil {
		b.Fatal(err)
	}
	atSingle, err := start(b, single.Config{Policies: set}).Handle("api")
	if err != nil {
		b.Fatal(err)
	}
	const round = 10_000
	var took [2]time.Duration
	ctx := context.Background()
	b.ReportAllocs()
	for b.Loop() {
		for i, check := range []func(context.Context, policy.Request) (policy.Decision, error){atSingle.Check, atNode.Check} {
			begun := time.Now()
			for range round {
				if d, err := check(ctx, policy.Request{Key: "ann"}); err != nil || !d.Allowed {
					b.Fatal(d, err)
				}
			}
			took[i] += time.Since(begun)
		}
	}
	b.ReportMetric(float64(took[0].Nanoseconds())/float64(b.N*round), "single-ns/check")
	b.ReportMetric(float64(took[1].Nanoseconds())/float64(b.N*round), "node-ns/check")
}

// The cost of a past request is charged even if another request of its group is denied.
func TestDeniedGroupChargesCostAfter(t *testing.T) {
	l := start(t, single.Config{Policies: policies(t, `
units: [tokens]
policies:
  chat: {key: [user], cost: {after: true}, limits: [{unit: tokens, rate: 1000/d}]}
  tenant: {key: [tenant], on_missing: deny, limits: [{rate: 10/d}]}
`)})
	results := l.CheckTogether(t.Context(), []policy.Request{
		{Policy: "chat", Key: "ann", Costs: map[string]int64{"tokens": 400}},
		{Policy: "tenant", Attributes: map[string]string{"user": "ann"}},
	})
	if r := results[1]; r.Err != nil || r.Decision.Allowed {
		t.Fatalf("%+v, want a denial for the missing key", r)
	}
	d, err := l.Check(t.Context(), policy.Request{Policy: "chat", Key: "ann", CheckOnly: true})
	if err != nil || d.Remaining != 600 {
		t.Errorf("%+v, %v, want 600 tokens remaining", d, err)
	}
}

// steppingClock advances by a microsecond each time it is read.
type steppingClock struct{ atomic.Int64 }

func (c *steppingClock) Now() bucket.Instant { return bucket.Instant(c.Add(int64(time.Microsecond))) }

// A check of several keys is retried if a window ends between its holds and their commit.
func TestWindowEndsDuringCheck(t *testing.T) {
	clock := new(steppingClock)
	l := start(t, single.Config{Clock: clock, Policies: policies(t, `
policies:
  user: {key: [user], with: [all], limits: [{rate: 10/min, algorithm: fixed_window}]}
  all: {key: [], limits: [{rate: 10/min, algorithm: fixed_window}]}
`)})
	for i := range time.Duration(10) {
		before := i * time.Microsecond
		clock.Store(int64((i+1)*time.Hour - before))
		if d, err := l.Check(t.Context(), policy.Request{Policy: "user", Key: "ann"}); err != nil || !d.Allowed {
			t.Errorf("%v before the window ends: %+v, %v", before, d, err)
		}
	}
}

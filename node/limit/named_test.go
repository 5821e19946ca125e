package limit_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
)

func wantAllowed(t *testing.T, l *limit.Limiter, key string, answers ...bool) {
	t.Helper()
	for i, want := range answers {
		if ok, err := l.Allow(t.Context(), key); ok != want || err != nil {
			t.Errorf("request %d of %s: Allow = %t, %v, want %t", i+1, key, ok, err, want)
		}
	}
}

func TestNamedRateOnEveryBackend(t *testing.T) {
	for name, choose := range backends {
		for _, cfg := range []limit.Config{{}, {Rate: "1/h"}} {
			t.Run(name+" "+cfg.Rate, func(t *testing.T) {
				choose(t, &cfg)
				l := open(t, cfg)
				const rate = "9/h; 3/d"
				messages := must(l.NamedRate("messages", rate))
				route := l.Limit(rate, limit.Named("messages"), limit.ByHeader("X-User"))(emptyPage)
				wantStatuses(t, route, "/", "ann", 200)
				if err := messages.Wait(t.Context(), "ann"); err != nil {
					t.Error(err)
				}
				wantAllowed(t, messages, "ann", true, false)
				wantStatuses(t, route, "/", "ann", 429)
				wantAllowed(t, must(l.NamedRate("jobs", "1/d", limit.Burst(2))), "ann", true, true, false)
				wantStatuses(t, messages.Handler(emptyPage), "/", "", 200, 200, 200, 429)
				if cfg.Rate != "" {
					wantAllowed(t, l, "ann", true, false)
				}
			})
		}
	}
}

func TestNamedRateInCluster(t *testing.T) {
	machine.Sweep(t)
	cfg := limit.Config{Cluster: limit.Cluster{Gossip: "127.0.0.1:0", Deadline: time.Minute, Settle: time.Millisecond}}
	first := open(t, cfg)
	cfg.Cluster.Join = []string{first.Node().GossipAddr()}
	second := open(t, cfg)
	await(t, "the second member to own keys", func() bool { return second.Node().Status().Partitions >= leastOfTwo })
	a := must(first.NamedRate("messages", "2/d"))
	b := must(second.NamedRate("messages", "2/d"))
	for i := range 10 {
		key := fmt.Sprint("user", i)
		wantAllowed(t, a, key, true)
		wantAllowed(t, b, key, true, false)
		if err := second.ResetNamed(t.Context(), "messages", key); err != nil {
			t.Fatal(err)
		}
		wantAllowed(t, b, key, true, true)
		if err := b.Reset(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		wantAllowed(t, b, key, true)
	}
}

func TestNamedRateWithFake(t *testing.T) {
	fake := new(limit.Fake)
	messages := must(open(t, limit.Config{Using: fake}).NamedRate("messages", "3/min"))
	fake.Deny(time.Minute)
	wantAllowed(t, messages, "ann", false)
	if got := fake.Requests(); len(got) != 1 || got[0].Policy != "messages" || got[0].Key != "ann" || got[0].Limit.Count != 3 {
		t.Errorf("the fake got %+v", got)
	}
}

func TestNamedRatesWaitSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, limit.Config{})
		wait := func(name, rate string) error { return must(l.NamedRate(name, rate)).Wait(t.Context(), "ann") }
		order := make(chan int, 5)
		closed := make(chan error)
		go func() { closed <- errors.Join(wait("slow", "1/d"), wait("slow", "1/d")) }()
		synctest.Wait()
		start := time.Now()
		for i := range 5 {
			go func() {
				if wait("fast", "1/s") == nil {
					order <- i
				}
			}()
			synctest.Wait()
		}
		if err := wait("fast", "1/s"); err != nil || time.Since(start).Round(time.Second) != 5*time.Second {
			t.Errorf("the sixth caller gets %v after %v, want its turn after 5 s", err, time.Since(start))
		}
		for want := range 5 {
			if got := <-order; got != want {
				t.Errorf("caller %d has turn %d", got, want)
			}
		}

		must(l.NamedRate("other", "1/s")).Close()
		wantAllowed(t, must(l.NamedRate("other", "1/s")), "ann", true)
		l.Close()
		if err := <-closed; !errors.Is(err, policy.ErrUnavailable) {
			t.Errorf("after Close, Wait = %v", err)
		}
	})
}

func TestInvalidNamedRate(t *testing.T) {
	l := open(t, limit.Config{})
	for _, c := range []struct {
		name, rate, want string
		options          []limit.Option
	}{
		{"", "1/s", "has 0 bytes", nil},
		{"jobs", "often", "rate of NamedRate", nil},
		{"jobs", "1/s", "only the options Burst", []limit.Option{limit.ByHeader("X-User")}},
	} {
		_, err := l.NamedRate(c.name, c.rate, c.options...)
		if !errors.Is(err, limit.ErrConfig) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want an invalid configuration with %q", err, c.want)
		}
	}
}

// leastOfTwo is the fewest partitions that one of two members owns, whatever their names.
const leastOfTwo = 1021 - 639

package middleware_test

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/middleware"
)

const threeFailures = "{version: 1, policies: {login: {key: [ip], limits: {requests: 3/day}}}}"

func is401(status int) bool { return status == http.StatusUnauthorized }

// echoStatus responds with the status in the request's header Status, after the time in Lasts.
var echoStatus = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	lasts, _ := time.ParseDuration(r.Header.Get("Lasts"))
	time.Sleep(lasts)
	status, _ := strconv.Atoi(r.Header.Get("Status"))
	w.WriteHeader(status)
})

func attempt(h http.Handler, status int, lasts time.Duration) int {
	return send(h, func(r *http.Request) {
		r.Header.Set("Status", strconv.Itoa(status))
		r.Header.Set("Lasts", lasts.String())
	}).Code
}

func attempts(h http.Handler, statuses ...int) (got []int) {
	for _, status := range statuses {
		got = append(got, attempt(h, status, 0))
	}
	return got
}

// used returns how many of the three failures the test's client has used.
func used(t *testing.T, n *node.Node) int64 {
	t.Helper()
	d, err := n.Check(t.Context(), policy.Request{Policy: "login", Key: "192.0.2.1", CheckOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	return 3 - d.Remaining
}

// forEachChecker runs a test with a node, a Checker that cannot cancel, and one that cannot reserve.
func forEachChecker(t *testing.T, test func(t *testing.T, n *node.Node, limited func(http.Handler) http.Handler)) {
	for name, wrap := range map[string]func(*node.Node) middleware.Checker{
		"node":        func(n *node.Node) middleware.Checker { return n },
		"client":      func(n *node.Node) middleware.Checker { return &remote{n} },
		"only checks": func(n *node.Node) middleware.Checker { return struct{ middleware.Checker }{n} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := limiter(t, threeFailures)
				test(t, n, middleware.New(wrap(n), middleware.Options{Policy: "login", CountIf: is401}))
			})
		})
	}
}

func TestCountIfCountsOnlySelectedResponses(t *testing.T) {
	forEachChecker(t, func(t *testing.T, _ *node.Node, limited func(http.Handler) http.Handler) {
		got := attempts(limited(echoStatus), 200, 401, 200, 500, 403, 401, 200, 200, 401, 200, 401)
		if want := []int{200, 401, 200, 500, 403, 401, 200, 200, 401, 429, 429}; !slices.Equal(got, want) {
			t.Errorf("got %d, want %d", got, want)
		}
	})
}

func TestParallelAttemptsCannotPassTheLimit(t *testing.T) {
	forEachChecker(t, func(t *testing.T, n *node.Node, limited func(http.Handler) http.Handler) {
		for _, c := range []struct {
			status int
			used   int64
		}{{200, 0}, {401, 3}} {
			var served atomic.Int64
			var wg sync.WaitGroup
			for range 20 {
				wg.Go(func() {
					if attempt(limited(echoStatus), c.status, 35*time.Second) == c.status { // longer than a reservation's life
						served.Add(1)
					}
				})
			}
			wg.Wait()
			time.Sleep(75 * time.Second) // a refund omits what has drained meanwhile
			if served.Load() != 3 || used(t, n) != c.used {
				t.Errorf("status %d: %d served and %d counted, want 3 and %d", c.status, served.Load(), used(t, n), c.used)
			}
		}
	})
}

type hijacker struct{ http.ResponseWriter }

func (hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) { return nil, nil, nil }

func TestCountIfWithUnusualHandlers(t *testing.T) {
	type env struct {
		http.ResponseWriter
		disconnect func()
	}
	for _, c := range []struct {
		name          string
		handle        func(env)
		during, after int64 // what counts before the handler returns, and afterwards
	}{
		{"writes nothing", func(env) {}, 1, 0},
		{"writes a body", func(w env) { w.Write([]byte("hello")) }, 0, 0},
		{"streams", func(w env) { http.NewResponseController(w.ResponseWriter).Flush() }, 0, 0},
		{"hijacks", func(w env) { http.NewResponseController(w.ResponseWriter).Hijack() }, 0, 0},
		{"sends early hints", func(w env) { w.WriteHeader(103); w.WriteHeader(401) }, 1, 1},
		{"writes two statuses", func(w env) { w.WriteHeader(401); w.WriteHeader(200) }, 1, 1},
		{"panics", func(env) { panic(http.ErrAbortHandler) }, 1, 1},
		{"panics after a success", func(w env) { w.WriteHeader(200); panic(http.ErrAbortHandler) }, 0, 0},
		{"loses its client", func(w env) { w.disconnect() }, 1, 1},
		{"fails for the lost client", func(w env) { w.disconnect(); w.WriteHeader(500) }, 1, 1},
		{"loses its client after a success", func(w env) { w.WriteHeader(200); w.disconnect() }, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			forEachChecker(t, func(t *testing.T, n *node.Node, limited func(http.Handler) http.Handler) {
				ctx, disconnect := context.WithCancel(t.Context())
				defer disconnect()
				during := int64(-1)
				func() {
					defer func() { recover() }()
					limited(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
						defer func() { during = used(t, n) }()
						c.handle(env{w, disconnect})
					})).ServeHTTP(hijacker{httptest.NewRecorder()}, httptest.NewRequestWithContext(ctx, "GET", "/", nil))
				}()
				if after := used(t, n); during != c.during || after != c.after {
					t.Errorf("counted %d and then %d, want %d and %d", during, after, c.during, c.after)
				}
			})
		})
	}
}

func TestCountIfNested(t *testing.T) {
	n := limiter(t, threeFailures)
	always := middleware.New(n, middleware.Options{Policy: "login"})
	failures := middleware.New(n, middleware.Options{Policy: "login", CountIf: is401})
	for _, c := range []struct {
		name    string
		handler http.Handler
		status  int
		used    int64 // in total
	}{
		{"twice, a success", failures(failures(echoStatus)), 200, 0},
		{"twice, a failure", failures(failures(echoStatus)), 401, 1},
		{"around one that always counts", failures(always(echoStatus)), 200, 2},
		{"inside one that always counts", always(failures(echoStatus)), 200, 3},
	} {
		if got := attempt(c.handler, c.status, 0); got != c.status || used(t, n) != c.used {
			t.Errorf("%s: status %d and %d counted, want %d and %d", c.name, got, used(t, n), c.status, c.used)
		}
	}
}

func TestCountIfKeepsTheSlotUntilTheHandlerReturns(t *testing.T) {
	n := limiter(t, "{version: 1, policies: {login: {key: [ip], limits: {requests: 3/day, in_flight: 1}}}}")
	opt := middleware.Options{Policy: "login", CountIf: is401}
	outer, inner := middleware.New(n, opt), middleware.New(n, opt)
	for name, limited := range map[string]func(http.Handler) http.Handler{
		"alone":  outer,
		"nested": func(h http.Handler) http.Handler { return outer(inner(h)) },
	} {
		for range 4 {
			second := 0
			first := send(limited(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(200)
				second = attempt(outer(echoStatus), 200, 0)
			})), nil).Code
			if first != 200 || second != 429 {
				t.Fatalf("%s: got %d, and %d meanwhile, want 200 and 429", name, first, second)
			}
		}
	}
	if got := attempts(outer(echoStatus), 401, 401, 401, 200); !slices.Equal(got, []int{401, 401, 401, 429}) {
		t.Errorf("failures: %d", got)
	}
}

func TestOpenAttemptsStartNoBan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := limiter(t, "{version: 1, policies: {login: {key: [ip], limits: [{quota: 3/day}], block_for: 48h}}}")
		h := middleware.New(n, middleware.Options{Policy: "login", CountIf: is401})(echoStatus)
		for _, status := range []int{200, 200, 401} {
			var wg sync.WaitGroup
			for range 10 {
				wg.Go(func() { attempt(h, status, time.Second) })
			}
			wg.Wait()
			d, err := n.Check(t.Context(), policy.Request{Policy: "login", Key: "192.0.2.1", CheckOnly: true})
			if err != nil || d.Refusal == policy.Banned || d.Allowed != (status == 200) {
				t.Fatalf("after parallel attempts with status %d: %+v, %v", status, d, err)
			}
		}
		if wait := send(h, nil).Header().Get("Retry-After"); wait != "172800" {
			t.Errorf("after the failures, Retry-After is %q, want the ban", wait)
		}
	})
}

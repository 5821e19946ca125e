package limit_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// numberIn returns the number that is the path of r.
func numberIn(r *http.Request) int64 { return must(strconv.ParseInt(r.URL.Path[1:], 10, 64)) }

// rateIn returns the rate that is the path of r.
func rateIn(r *http.Request) (string, error) { return r.URL.Path[1:], nil }

// TestLimitOptions needs a virtual clock. If a check stalls, its refund omits the refill of that time,
// and the last token is missing for as long.
func TestLimitOptions(t *testing.T) { synctest.Test(t, testLimitOptions) }

func testLimitOptions(t *testing.T) {
	l := limiterWith(t, limit.Config{TrustedNetworks: []string{"192.0.2.0/24"}}, "")
	statusPage := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(int(numberIn(r))) })
	for kind, create := range map[string]func(string, ...limit.Option) func(http.Handler) http.Handler{
		"Limit": l.Limit,
		"LimitFunc": func(rate string, options ...limit.Option) func(http.Handler) http.Handler {
			return l.LimitFunc(func(*http.Request) (string, error) { return rate, nil }, options...)
		},
	} {
		with := func(name, rate string, opt middleware.Options) http.Handler {
			return create(rate, limit.Named(kind+name), limit.With(opt))(statusPage)
		}
		wantStatuses(t, create("1/d", limit.Burst(3))(emptyPage), "/", "", 200, 200, 200, 429)
		wantStatuses(t, with("cost", "500/d", middleware.Options{Cost: numberIn}), "/200", "", 200, 200, 429)

		teapot := func(w http.ResponseWriter, _ *http.Request, _ limit.Decision) {
			if w.Header().Get("Retry-After") == "" {
				t.Error("a custom denial has no Retry-After")
			}
			w.WriteHeader(http.StatusTeapot)
		}
		wantStatuses(t, with("denial", "1/24h0m0s", middleware.Options{OnDeny: teapot}), "/200", "", 200, 418)

		isFree := func(r *http.Request) bool { return numberIn(r) == 204 }
		app := with("skip", "1/d", middleware.Options{Skip: isFree})
		wantStatuses(t, app, "/200", "", 200, 429)
		wantStatuses(t, app, "/204", "", 204, 204)

		app = with("look", "1/d", middleware.Options{CheckOnly: isFree})
		wantStatuses(t, app, "/204", "", 204, 204)
		wantStatuses(t, app, "/200", "", 200, 429)

		app = with("status", "2/d", middleware.Options{CountIf: func(status int) bool { return status == 401 }})
		wantStatuses(t, app, "/200", "", 200, 200, 200)
		wantStatuses(t, app, "/401", "", 401, 401, 429)

		forbid := func(w http.ResponseWriter, _ *http.Request, _ http.Handler, _ error) {
			w.WriteHeader(http.StatusForbidden)
		}
		app = with("key", "1/d", middleware.Options{Key: middleware.HeaderKey("X-User"), OnError: forbid})
		wantStatuses(t, app, "/200", "ann", 200, 429)
		wantStatuses(t, app, "/200", "", 403)

		app = with("proxy", "1/d", middleware.Options{ClientIPHeader: "X-User"})
		wantStatuses(t, app, "/200", "198.51.100.1", 200, 429)
		wantStatuses(t, app, "/200", "198.51.100.2", 200)

		outer := create("2/d", limit.Named(kind+"outer"))
		wantStatuses(t, outer(with("inner", "1/d", middleware.Options{})), "/200", "", 200, 429, 429)
		wantStatuses(t, outer(emptyPage), "/", "", 200, 429)

		w := httptest.NewRecorder()
		app = with("style", "7/d", middleware.Options{Headers: []headers.Style{headers.Draft06}})
		app.ServeHTTP(w, httptest.NewRequest("GET", "/200", nil))
		if h := w.Header(); h.Get("RateLimit-Limit") != "7" || h.Get("X-RateLimit-Limit") != "" {
			t.Errorf("%s sets the headers %v, want only those of draft 6", kind, h)
		}
	}
}

func TestLimitInAnOutage(t *testing.T) {
	fake := new(limit.Fake)
	fake.Fail()
	l := open(t, limit.Config{Using: fake})
	wantStatuses(t, l.Limit("1/s")(emptyPage), "/", "", 200)
	wantStatuses(t, l.Limit("1/s", limit.With(middleware.Options{FailClosed: true}))(emptyPage), "/", "", 503)
	wantStatuses(t, l.LimitFunc(rateIn)(emptyPage), "/often", "", 500)
	l = open(t, limit.Config{Using: fake, FailClosed: true})
	wantStatuses(t, l.LimitFunc(rateIn, limit.With(middleware.Options{}))(emptyPage), "/1/s", "", 503)
}

func TestChangedCountKeepsUsage(t *testing.T) {
	l := limiterWith(t, limit.Config{}, "")
	app := l.LimitFunc(rateIn, limit.ByHeader("X-User"))(emptyPage)
	for user, period := range map[string]string{"ann": "/d", "bob": "/d%20sliding"} {
		wantStatuses(t, app, "/2"+period, user, 200, 200, 429)
		wantStatuses(t, app, "/4"+period, user, 200, 200, 429)
		wantStatuses(t, app, "/1"+period, user, 429)
		wantStatuses(t, app, "/0"+period, user, 429)
		wantStatuses(t, app, "/5"+period, user, 200, 429)
	}
	wantStatuses(t, l.Limit("2/d", limit.Named("login"))(emptyPage), "/", "", 200, 200, 429)
	wantStatuses(t, l.Limit("3/d", limit.Named("login"))(emptyPage), "/", "", 200, 429)
}

func TestInvalidRateIsLogged(t *testing.T) {
	var log bytes.Buffer
	l := limiterWith(t, limit.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, "")
	for _, c := range []struct {
		rate   string
		err    error
		status int
		logged string
	}{
		{"", nil, 500, "want COUNT/PERIOD"},
		{"5/fortnight", nil, 500, "unknown unit"},
		{"5/s sliding", nil, 500, "burst 2"},
		{"5/s", errors.New("the database is down"), 500, "the database is down"},
		{"", fmt.Errorf("%w: unknown user", middleware.ErrNoKey), 400, "unknown user"},
	} {
		rate := func(*http.Request) (string, error) { return c.rate, c.err }
		wantStatuses(t, l.LimitFunc(rate, limit.Burst(2))(emptyPage), "/", "", c.status)
		if !strings.Contains(log.String(), c.logged) {
			t.Errorf("want %q in:\n%s", c.logged, &log)
		}
	}
}

func TestManyRatesUseLittleMemory(t *testing.T) {
	machine.Heavy(t)
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	// A rate takes memory only while a key's bucket uses it.
	for users, most := range map[int]int64{1: 4 << 20, 100_000: 64 << 20} {
		count := 0
		rate := func(*http.Request) (string, error) { return fmt.Sprintf("%d/d", count), nil }
		user := func(*http.Request) string { return strconv.Itoa(count % users) }
		app := limiterWith(t, limit.Config{}, "").LimitFunc(rate, limit.By(user))(emptyPage)
		before, r := heap(), httptest.NewRequest("GET", "/", nil)
		for count = 1; count <= 100_000; count++ {
			w := httptest.NewRecorder()
			if app.ServeHTTP(w, r); w.Code != 200 {
				t.Fatalf("status %d at %d/d", w.Code, count)
			}
		}
		grown := heap() - before
		t.Logf("%d users: the heap grew by %d bytes", users, grown)
		if grown > most {
			t.Errorf("want at most %d", most)
		}
		runtime.KeepAlive(app)
	}
}

func TestUnnamedLimitLogsNothing(t *testing.T) {
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	alone := limiterWith(t, limit.Config{Logger: logger}, "")
	shared := limiterWith(t, limit.Config{Logger: logger, Using: alone.Node()}, "")
	shared.Limit("3/h")
	wantStatuses(t, shared.LimitFunc(rateIn)(emptyPage), "/9/h", "", 200)
	if log.Len() > 0 {
		t.Errorf("want no warning, got:\n%s", &log)
	}
}

func TestDenialThatOnlyLogs(t *testing.T) {
	logOnly := limit.With(middleware.Options{OnDeny: func(http.ResponseWriter, *http.Request, limit.Decision) {}})
	app := open(t, limit.Config{}).Limit("1/d", logOnly)(emptyPage)
	wantStatuses(t, app, "/", "", 200)
	w := httptest.NewRecorder()
	app.ServeHTTP(w, httptest.NewRequest("POST", "/", nil))
	if w.Code != 429 || w.Body.Len() == 0 || len(w.Header().Values("Retry-After")) != 1 {
		t.Errorf("got %d %q with %v, want the default denial", w.Code, w.Body, w.Header())
	}
}

func TestMissingHeaderIsNamed(t *testing.T) {
	var log bytes.Buffer
	l := limiterWith(t, limit.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, "")
	wantStatuses(t, l.Limit("1/s", limit.ByHeader("X-User"))(emptyPage), "/", "", 400)
	if !strings.Contains(log.String(), "no header X-User") || strings.Contains(log.String(), "reachable") {
		t.Errorf("want the header, and no advice about an outage, in:\n%s", &log)
	}
}

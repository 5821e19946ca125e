package limit_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/transport/middleware"
)

var emptyPage = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

// limiterWith returns a limiter for cfg, with a file of the given policies unless that is "".
func limiterWith(t *testing.T, cfg limit.Config, policies string) *limit.Limiter {
	t.Helper()
	if policies != "" {
		cfg.File = filepath.Join(t.TempDir(), "limits.yaml")
		if err := os.WriteFile(cfg.File, []byte("{version: 1, policies: {"+policies+"}}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l, err := limit.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func wantStatuses(t *testing.T, h http.Handler, path, user string, statuses ...int) {
	t.Helper()
	for i, want := range statuses {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", path, nil)
		r.Header.Set("X-User", user)
		if h.ServeHTTP(w, r); w.Code != want {
			t.Errorf("request %d of %q for %s: status %d, want %d", i+1, user, path, w.Code, want)
		}
	}
}

func limitedRoutes(l *limit.Limiter) http.Handler {
	mux := http.NewServeMux()
	for _, path := range []string{"/a", "/b"} {
		mux.Handle(path, l.Limit("1/d", limit.ByHeader("X-User"))(emptyPage))
		mux.Handle("/shared"+path, l.Limit("1/d", limit.Named("shared"))(emptyPage))
	}
	mux.HandleFunc("/late", func(w http.ResponseWriter, r *http.Request) { l.Limit("1/d")(emptyPage).ServeHTTP(w, r) })
	return mux
}

func TestLimit(t *testing.T) {
	l := limiterWith(t, limit.Config{}, "")
	app, otherInstance := limitedRoutes(l), limitedRoutes(limiterWith(t, limit.Config{Using: l.Node()}, ""))
	wantStatuses(t, app, "/late", "", 200, 429)
	wantStatuses(t, app, "/a", "ann", 200, 429)
	wantStatuses(t, app, "/a", "bob", 200)
	wantStatuses(t, app, "/a", "", 400)
	wantStatuses(t, otherInstance, "/a", "bob", 429)
	wantStatuses(t, otherInstance, "/b", "ann", 200, 429)
	wantStatuses(t, app, "/shared/a", "", 200)
	wantStatuses(t, app, "/shared/b", "", 429)
}

func TestLimitMistakes(t *testing.T) {
	l := limiterWith(t, limit.Config{}, "")
	for name, mistake := range map[string]func(){
		"rate":          func() { l.Limit("5/min slidng") },
		"name":          func() { limit.Named("") },
		"two keys":      func() { l.Limit("5/min", limit.ByHeader("A"), limit.ByHeader("B")) },
		"burst":         func() { limit.Burst(0) },
		"sliding burst": func() { l.Limit("5/min sliding", limit.Burst(2)) },
		"no function":   func() { l.LimitFunc(nil) },
		"policy":        func() { limit.With(middleware.Options{Policy: "api"}) },
		"in flight":     func() { limit.With(middleware.Options{InFlight: true}) },
		"two With":      func() { l.Limit("5/min", limit.With(middleware.Options{}), limit.With(middleware.Options{})) },
		"no limits":     func() { l.Handler(emptyPage) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if err, _ := recover().(error); !errors.Is(err, limit.ErrConfig) {
					t.Errorf("got %v, want a panic with ErrConfig", err)
				}
			}()
			mistake()
		})
	}
	if _, err := l.Check(t.Context(), limit.Request{}); !errors.Is(err, limit.ErrConfig) {
		t.Errorf("a check without limits: %v", err)
	}
}

func TestSlidingRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := limiterWith(t, limit.Config{Rate: "2/3s sliding"}, "")
		for _, app := range []http.Handler{l.Handler(emptyPage), l.Limit("2/3s sliding")(emptyPage)} {
			wantStatuses(t, app, "/", "", 200, 200, 429)
			time.Sleep(2900 * time.Millisecond)
			wantStatuses(t, app, "/", "", 429)
			time.Sleep(200 * time.Millisecond)
			wantStatuses(t, app, "/", "", 200, 200, 429)
		}
	})
}

func TestInnerDenialIsRefunded(t *testing.T) {
	for _, limits := range []string{"{requests: 3/month}", "{requests: 3/month, in_flight: 9}"} {
		l := limiterWith(t, limit.Config{DataDir: "none"}, "plan: {key: [], limits: "+limits+"}")
		app := l.Handler(limitedRoutes(l))
		wantStatuses(t, app, "/a", "ann", 200, 429, 429, 429)
		wantStatuses(t, app, "/none", "", 404, 404, 429)
	}
}

func TestPatternBehindStripPrefix(t *testing.T) {
	for _, route := range []string{"/users/{id}", "/api/users/{id}", "/api/users/7"} {
		l := limiterWith(t, limit.Config{}, `p: {when: {route: "`+route+`"}, key: [], limits: [{rate: 1/d}]}`)
		mux := http.NewServeMux()
		mux.Handle("/users/{id}", l.Handler(emptyPage))
		wantStatuses(t, http.StripPrefix("/api", mux), "/api/users/7", "", 200, 429)
	}
}

func TestWarningsAreLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	l := limiterWith(t, limit.Config{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))},
		"p: {when: {customer: absent, custmer: x}, key: [route], limits: [{rate: 1/d}]}")
	mux := http.NewServeMux()
	mux.Handle("/", l.Handler(emptyPage))
	wantStatuses(t, mux, "/a", "", 200, 200)
	l.Close()
	for _, want := range []string{"elsewhere in this file", "catch-all pattern"} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("want %q once in:\n%s", want, &log)
		}
	}
}

func TestFakeRejects(t *testing.T) {
	fake := new(limit.Fake)
	app := limiterWith(t, limit.Config{Using: fake}, "").Handler(emptyPage)
	fake.RejectKey()
	wantStatuses(t, app, "/", "", 401)
	fake.Suspend()
	wantStatuses(t, app, "/", "", 403)
}

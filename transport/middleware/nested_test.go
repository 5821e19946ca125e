package middleware_test

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// served returns how many of 30 requests h serves.
func served(h http.Handler) (n int) {
	for range 30 {
		if send(h, nil).Code == http.StatusOK {
			n++
		}
	}
	return n
}

func route(pattern string, h http.Handler) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle(pattern, h)
	return mux
}

// cloning passes on a copy of the request, and a wrapper of the response.
func cloning(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(struct{ http.ResponseWriter }{w}, r.Clone(r.Context()))
	})
}

func TestNestedHeaders(t *testing.T) {
	const policies = "policies: {tight: {key: [ip], limits: [{rate: 2/h}]}, loose: {key: [ip], limits: [{rate: 100/h}]}}"
	for _, order := range [][2]string{{"tight", "loose"}, {"loose", "tight"}} {
		outer := middleware.New(limiterAt(t, policies, new(clock)), middleware.Options{
			Policy: order[0], Headers: []headers.Style{headers.OpenAI, headers.GitHub},
		})
		inner := middleware.New(limiterAt(t, policies, new(clock)), middleware.Options{Policy: order[1]})
		h := send(outer(cloning(inner(hello))), nil).Header()
		if h.Get("X-RateLimit-Limit") != "2" || h.Get("X-RateLimit-Remaining") != "1" || h.Get("X-RateLimit-Remaining-Requests") != "1" ||
			!strings.Contains(h.Get("RateLimit"), `"tight";r=1`) || !strings.Contains(h.Get("RateLimit"), `"loose";r=99`) {
			t.Errorf("%s around %s: %v", order[0], order[1], h)
		}
	}

	n := limiterAt(t, policies, new(clock))
	hidden := middleware.New(n, middleware.Options{Policy: "tight", Headers: []headers.Style{}})
	h := send(hidden(middleware.New(n, middleware.Options{Policy: "loose"})(hello)), nil).Header()
	if h.Get("X-RateLimit-Limit") != "100" || strings.Contains(h.Get("RateLimit"), "tight") {
		t.Errorf("a limit without headers is revealed: %v", h)
	}
}

func TestNestedCountsOnce(t *testing.T) {
	const policies = "policies: {api: {key: [ip], limits: {in_flight: 1, requests: 12/day}}}"
	for _, name := range []string{"api", ""} {
		for _, isRemote := range []bool{false, true} {
			for how, c := range map[string]struct {
				build func(mw func(cost int64) func(http.Handler) http.Handler) http.Handler
				want  int
			}{
				"one middleware, three times": {func(mw func(int64) func(http.Handler) http.Handler) http.Handler {
					one := mw(1)
					return one(http.TimeoutHandler(one(route("GET /a/{id}", one(hello))), time.Hour, ""))
				}, 12},
				"two alike": {func(mw func(int64) func(http.Handler) http.Handler) http.Handler { return mw(1)(mw(1)(hello)) }, 12},
				"another cost": {func(mw func(int64) func(http.Handler) http.Handler) http.Handler {
					return mw(1)(mw(3)(hello))
				}, 3},
			} {
				n := limiterAt(t, policies, new(clock))
				lim := middleware.Checker(n)
				if isRemote {
					lim = &remote{n}
				}
				h := c.build(func(cost int64) func(http.Handler) http.Handler {
					return middleware.New(lim, middleware.Options{
						Policy: name, InFlight: isRemote, Cost: func(*http.Request) int64 { return cost },
					})
				})
				if got := served(h); got != c.want {
					t.Errorf("policy %q, remote %v, %s: served %d, want %d", name, isRemote, how, got, c.want)
				}
			}
		}
	}
}

// TestNestedMatchesMore: an inner middleware that knows more charges only the policies that are new.
func TestNestedMatchesMore(t *testing.T) {
	for extra, want := range map[string]int{
		"": 10,
		"user: {when: {user: present}, key: [user], limits: [{rate: 7/day}]}":                        7,
		`item: {when: {route: "/a/{id}"}, key: [ip], limits: [{rate: 6/day}]}`:                       6,
		"user: {key: [user], on_missing: skip, limits: [{rate: 20/day}]}":                            10,
		"user: {key: [ip], limits: [{rate: 20/day}, {name: b, rate: 5/day, when: {user: present}}]}": 5,
		"a: {when: {user: present}, key: [user], limits: [{rate: 8/day}]}, " +
			"b: {when: {user: present}, key: [user], limits: [{rate: 20/day}], with: [a]}": 8,
	} {
		n := limiterAt(t, "policies: {all: {key: [ip], limits: {in_flight: 1, requests: 10/day}}, "+extra+"}", new(clock))
		inner := middleware.New(n, middleware.Options{Attributes: func(r *http.Request) map[string]string {
			all := middleware.Attributes(r, 0)
			maps.Copy(all, map[string]string{"user": "ann"})
			return all
		}})
		if got := served(middleware.New(n, middleware.Options{})(route("/a/{id}", inner(hello)))); got != want {
			t.Errorf("%s: served %d, want %d", extra, got, want)
		}
	}
}

// TestBatchIsCounted: requests that a handler dispatches under its own context do not all pass for
// the outer request.
func TestBatchIsCounted(t *testing.T) {
	limited := middleware.New(limiterAt(t, "policies: {api: {key: [ip], limits: [{rate: 5/day}]}}", new(clock)), middleware.Options{})
	ran := 0
	item := limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { ran++ }))
	send(limited(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		for range 30 {
			item.ServeHTTP(httptest.NewRecorder(), r)
		}
	})), nil)
	if ran != 5 {
		t.Errorf("%d items ran under a limit of 5", ran)
	}
}

// TestOuterHandlersSeeResults: the handler gets a copy of the request, which must not hide its route
// from metrics around the middleware, nor its form from the server that cleans up after it.
func TestOuterHandlersSeeResults(t *testing.T) {
	limited := middleware.New(limiterAt(t, "policies: {api: {key: [ip], limits: [{rate: 5/day}]}}", new(clock)), middleware.Options{})
	limited(hello) // applied once, it would pass the request itself
	parse := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { r.FormValue("a") })
	for want, next := range map[string]http.Handler{"1": route("POST /a/{id}", parse), "": parse} {
		r := httptest.NewRequestWithContext(t.Context(), "POST", "/a/1",
			strings.NewReader("--b\r\nContent-Disposition: form-data; name=a\r\n\r\nx\r\n--b--\r\n"))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		limited(next).ServeHTTP(httptest.NewRecorder(), r)
		if r.PathValue("id") != want || r.MultipartForm == nil || r.Context() != t.Context() {
			t.Errorf("pattern %q, form %v, context %v", r.Pattern, r.MultipartForm, r.Context())
		}
	}
}

package api

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// A witness stands in for all that a handler serves, and records who may call what it has served last.
type witness struct {
	door.Limiter
	door.Reservations
	cfg     web.Config
	handler http.Handler
	roles   []access.Role // nil if nothing was served
}

func newWitness() *witness {
	w := new(witness)
	routes := new(Admin).Routes()
	for i, route := range routes {
		if route.Method != "" {
			routes[i].Serve = func(http.ResponseWriter, *http.Request) error { return w.note(route.Roles...) }
		}
	}
	metrics := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { w.note(access.Read) })
	w.cfg = web.Config{Routes: routes, Metrics: metrics, Reservations: w, Auth: new(web.AuthConfig)}
	w.handler = web.Handler(w, w.cfg)
	return w
}

func (w *witness) note(roles ...access.Role) error {
	w.roles = append([]access.Role{access.Admin}, roles...)
	return nil
}

func (w *witness) Check(context.Context, policy.Request) (d policy.Decision, err error) {
	return d, w.note(access.Check)
}

func (w *witness) Reserve(context.Context, policy.ReserveRequest) (r policy.Reservation, err error) {
	return r, w.note(access.Check)
}

// serve returns the call as a Guard sees it, or "" if net/http refuses it.
func (w *witness) serve(method, target string) (call string) {
	w.roles = nil
	text := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}", method, target)
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(text)))
	if err != nil {
		return ""
	}
	w.handler.ServeHTTP(httptest.NewRecorder(), r)
	return r.Method + " " + r.URL.Path
}

// FuzzRoles checks that however a path is written, a Guard admits no role that the route behind it does not list.
func FuzzRoles(f *testing.F) {
	w, table := newWitness(), Roles()
	for _, path := range append(web.Paths(w, w.cfg),
		"/v1/auth/../policies/apply", "/v1/auth/..%2fpolicies%2fapply", "/v1/auth//policies/apply", "//v1/policies/apply",
		"/v1/polic%69es/apply", "/v1/limits/a/b", "/v1/limits/../policies/withdraw", "/v1/%6cimits/a/b", "/livez/../v1/tokens",
		"/v1/tokens/", "http://x/v1/tokens", "/v1/tokens?x=/livez", "/v1%2ftokens", "*", "/v1/customers/a%2Ferase",
		"/v1/customers/../tokens",
	) {
		for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "CONNECT"} {
			f.Add(method, path)
		}
	}
	f.Fuzz(func(t *testing.T, method, target string) {
		needed, listed, known := table.Of(w.serve(method, target))
		isTooLax := slices.ContainsFunc(append([]access.Role{needed}, listed...), func(r access.Role) bool {
			return !slices.Contains(w.roles, r)
		})
		if w.roles != nil && (!known || isTooLax) {
			t.Errorf("%s %q is served to the roles %q and %q (known: %v), but is only for %q", method, target, needed, listed, known, w.roles)
		}
	})
}

// TestRoles also shows that FuzzRoles reaches the routes. Otherwise it would prove nothing.
func TestRoles(t *testing.T) {
	w, table := newWitness(), Roles()
	for call, want := range map[string]string{
		"GET /v1/tokens": "admin []", "POST /v1/policies/apply": "admin []", "GET /v1/blocks": "admin []",
		"GET /metrics": "read []", "POST /v1/check": "check []", "GET /v1/auth/api": "check []", "POST /v1/reserve": "check []",
		"PUT /v1/limits/a/b": "admin []", "GET /v1/limits/a/b": "read [read]", "HEAD /v1/limits": "read [read]",
		"GET /v1/customers/a": "read [read customers]", "POST /v1/customers/a/erase": "admin [customers]",
		"GET /v1/why": "read [read tenant]", "HEAD /v1/why": "read [read]",
	} {
		method, path, _ := strings.Cut(call, " ")
		needed, listed, _ := table.Of(w.serve(method, path))
		if got := fmt.Sprint(needed, " ", listed); got != want || w.roles == nil {
			t.Errorf("%s needs %s, want %s. It was served for %q", call, got, want, w.roles)
		}
	}
}

package server

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// startNode starts a standalone node with the given flags, and serves it on loopback until the test
// ends.
func startNode(t *testing.T, args ...string) (*Options, *node.Node, *listeners) {
	t.Helper()
	o, cmd := new(Options), new(cobra.Command)
	o.AddFlags(cmd)
	args = append([]string{"--data-dir=none", "--gossip=", "--grpc=127.0.0.1:0", "--http=127.0.0.1:0", "--log-level=error"}, args...)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	if err := o.prepare(); err != nil {
		t.Fatal(err)
	}
	if o.dataDir != "" {
		disk, err := store.Open(o.dataDir, o.node.Logger)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { disk.Close() })
		o.node.Store, o.node.Groups = disk, disk
	}
	n, err := node.New(o.node)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	ls, err := o.listen(n, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(ls.close)
	ls.serve()
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return o, n, ls
}

// allCalls returns every gRPC method, and every HTTP route with each method.
func allCalls(t *testing.T, o *Options, n *node.Node, ls *listeners) []string {
	calls := []string{}
	for service, info := range ls.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			calls = append(calls, "/"+service+"/"+m.Name)
		}
	}
	for _, m := range drosselv1.Reservations_ServiceDesc.Methods {
		calls = append(calls, "/"+drosselv1.Reservations_ServiceDesc.ServiceName+"/"+m.MethodName)
	}
	for _, path := range web.Paths(o.webConfig(ls, n, nil)) {
		path = strings.ReplaceAll(path, "{policy}", "api")
		for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"} {
			calls = append(calls, method+" "+path)
		}
	}
	if len(calls) < 55 {
		t.Errorf("found only %d calls: %q", len(calls), calls)
	}
	return calls
}

func TestEveryRouteHasARole(t *testing.T) {
	o, n, ls := startNode(t)
	roles := api.Roles()
	for _, c := range allCalls(t, o, n, ls) {
		if _, _, known := roles.Of(c); !known {
			t.Errorf("%s has no role: make it a route of package api", c)
		}
	}
}

// openToAll lists what other machines may call while the cluster has no token. A final slash stands for any rest.
var openToAll = strings.Fields(`/livez /readyz /metrics /openapi.json /ui /ui/ /grpc.health.v1.Health/
	/v1/check /v1/check_batch /v1/stream /v1/wait /v1/auth /v1/auth/ /v1/pause /v1/reserve /v1/begin /v1/extend /v1/settle /v1/cancel
	/drossel.v1.RateLimiter/ /drossel.v1.Reservations/ /drossel.v1.Pauser/ /envoy.service.ratelimit.v3.RateLimitService/`)

func TestNobodyAdministersWithoutAToken(t *testing.T) {
	o, n, ls := startNode(t, "--insecure", "--http=0.0.0.0:0", "--grpc=0.0.0.0:0")
	ls.markStarted()
	calls := append(allCalls(t, o, n, ls), "GET /ui/api/overview", "POST /ui/api/why", "POST /v1/new-route")
	for name, from := range map[string]struct{ listener, address, header string }{
		"another machine":              {ls.httpAddr, "192.0.2.1:9", ""},
		"a local proxy":                {ls.httpAddr, "127.0.0.1:9", "X-Forwarded-For"},
		"a proxy in front of loopback": {"127.0.0.1:7080", "127.0.0.1:9", "Forwarded"},
	} {
		hook := o.access.hook(from.listener)
		for _, call := range calls {
			method, path, isHTTP := strings.Cut(call, " ")
			if !isHTTP {
				path = call
			}
			isOpen := !strings.HasPrefix(path, "/ui/api/") && slices.ContainsFunc(openToAll, func(route string) bool {
				return route == path || strings.HasSuffix(route, "/") && strings.HasPrefix(path, route)
			})
			h := make(http.Header)
			if from.header != "" {
				h.Set(from.header, "192.0.2.1")
			}
			if _, err := hook(t.Context(), &door.Caller{Method: call, Address: from.address, Header: h.Values}); (err == nil) != isOpen {
				t.Errorf("%s calls %s: %v, want it admitted: %v", name, call, err, isOpen)
			}
			if isHTTP && !isOpen && from.listener == ls.httpAddr {
				r, w := httptest.NewRequest(method, "http://127.0.0.1"+path, nil), httptest.NewRecorder()
				r.RemoteAddr, r.Header = from.address, h
				if ls.http.Handler.ServeHTTP(w, r); w.Code != http.StatusForbidden {
					t.Errorf("%s calls %s: status %d, want 403", name, call, w.Code)
				}
			}
		}
	}
}

func TestFirstTokenLocksNobodyOutByAccident(t *testing.T) {
	_, _, ls := startNode(t, "--insecure", "--http=0.0.0.0:0")
	ls.markStarted()
	post := func(from, path, body string) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest("POST", "http://127.0.0.1"+path, strings.NewReader(body)), httptest.NewRecorder()
		r.RemoteAddr = from
		r.Header.Set("Content-Type", "application/json")
		ls.http.Handler.ServeHTTP(w, r)
		return w
	}
	if w := post("192.0.2.1:9", "/v1/check", `{"policy": "api", "key": "ann", "limit": {"rate": "1/s"}}`); w.Code != http.StatusOK {
		t.Fatalf("a check: %v", w)
	}
	w := post("127.0.0.1:9", "/v1/tokens", `{"name": "ops", "role": "admin"}`)
	if w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), "192.0.2.1") {
		t.Errorf("the first token: %v", w)
	}
	if w := post("127.0.0.1:9", "/v1/tokens", `{"name": "ops", "role": "admin", "force": true}`); w.Code != http.StatusOK {
		t.Errorf("the first token, forced: %v", w)
	}
	if w := post("192.0.2.1:9", "/v1/auth?deny=403", ""); w.Code != http.StatusInternalServerError {
		t.Errorf("a gateway without a token: %v", w)
	}
}

// TestTokenFileReload checks that a new token in --admin-token-file replaces the old one within
// seconds, and that invalid content changes nothing.
func TestTokenFileReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "token")
		write := func(text string) {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * filePollInterval)
		}
		first, second := access.NewText(), access.NewText()
		write(first)
		f := accessFlags{tokenFile: name}
		if err := f.prepareTokens(); err != nil {
			t.Fatal(err)
		}
		f.guard = access.New(access.Config{Now: time.Now, Book: func() *access.Book { return nil }, Own: f.adminToken})
		defer f.watchTokenFile(slog.New(slog.DiscardHandler))()
		enter := f.guard.Hook(access.Door{})
		accepted := func(token string) bool {
			caller := &door.Caller{Method: "POST /v1/policies/apply", Address: "192.0.2.1:9"}
			caller.Header = func(name string) []string {
				if name == "Authorization" {
					return []string{"Bearer " + token}
				}
				return nil
			}
			_, err := enter(t.Context(), caller)
			return err == nil
		}
		for _, step := range []struct {
			text          string
			first, second bool
		}{
			{first, true, false}, {"\ufeff" + second + "\r\n", false, true}, {"", false, true},
			{"short", false, true}, {first, true, false},
		} {
			write(step.text)
			if a, b := accepted(first), accepted(second); a != step.first || b != step.second {
				t.Errorf("with %q in the file the first token is accepted: %v, the second: %v", step.text, a, b)
			}
		}
	})
}

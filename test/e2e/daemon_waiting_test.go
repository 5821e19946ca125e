package e2e

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// TestWaitingThroughAPIs checks that callers that arrive faster than the rate are all admitted, and that a
// failing backend behind a middleware opens its breaker.
func TestWaitingThroughAPIs(t *testing.T) {
	machine.Heavy(t)
	d := start(t, "--policy", file(t, "limits.yaml", `
version: 1
policies:
  quick: {key: [], limits: [{rate: 5/s, burst: 1}], max_wait: 1m}
  slow: {key: [], limits: [{rate: 1/h}], max_wait: 1m}
  backend: {when: {route: /b}, key: [], protect: true}
`))
	client, err := api.Dial(api.ClientConfig{Endpoints: []string{d.grpc}, Deadline: patience})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	json := newWeb(t)
	serve := func(opt middleware.Options, status int) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		opt.Key = func(*http.Request) (string, error) { return "", nil }
		middleware.New(client, opt)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })).ServeHTTP(w, httptest.NewRequest("GET", "/b", nil))
		return w
	}
	waitFor(t, "the client to wait", func() bool {
		got, err := client.Wait(t.Context(), policy.Request{Policy: "quick"})
		if err != nil || !got.Allowed || got.Degraded {
			t.Fatalf("%+v, %v", got, err)
		}
		return got.Waited > 0
	})
	var a answer
	if _, err := json.post(t.Context(), "http://"+d.http+"/v1/wait", object{"policy": "quick"}, &a); err != nil || !a.Allowed {
		t.Errorf("/v1/wait: %+v, %v", a, err)
	}
	if status, text := json.get(t, d, "/v1/auth/quick"); status != 200 {
		t.Errorf("/v1/auth: %d %s", status, text)
	}
	for _, reserves := range []bool{false, true} {
		if w := serve(middleware.Options{Policy: "quick", InFlight: reserves}, 204); w.Code != 204 {
			t.Errorf("the middleware: %d %s", w.Code, w.Body)
		}
	}
	run(t, "reserve", "quick", "--wait", "--addr", d.http).wants(t, 0)
	run(t, "check", "slow", "--wait", "--addr", d.http).wants(t, 0)
	run(t, "check", "slow", "--wait", "--addr", d.http).wants(t, 1, "the wait would be too long")

	var w *httptest.ResponseRecorder
	waitFor(t, "the breaker to open", func() bool {
		w = serve(middleware.Options{Policy: "backend", InFlight: true}, 500)
		if field := w.Header().Get("RateLimit"); field != "" {
			t.Fatalf("status %d has the field RateLimit: %s", w.Code, field)
		}
		return strings.Contains(w.Body.String(), "backend_fails")
	})
	if w.Code != 503 || w.Header().Get("Retry-After") == "" {
		t.Errorf("%d %v", w.Code, w.Header())
	}
}

// TestGatewaysPassOn503: no gateway takes the refusal of a breaker for a failure of the node.
func TestGatewaysPassOn503(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	d := start(t, "--policy", file(t, "limits.yaml", `{version: 1, policies: {api: {when: {route: /api}, key: [], limits: [{rate: 100/s}]}}}`))
	run(t, "breaker", "open", "api", "--reason", "repair", "--addr", d.http).wants(t, 0)
	eachGateway(t, func(t *testing.T, name string, g gateway) {
		at := g.run(t, name, d.http, newBackend(t).addr, "100ms", "50s", "50ms", "50s", "timeout = 1000 --", "timeout = 55000 --")
		waitFor(t, name+" to have read its routes", func() bool {
			res, _ := request(t, "127.0.0.1", "GET", at+"/any", "", nil)
			return res.StatusCode == 200
		})
		res, body := request(t, "127.0.0.1", "GET", at+"/api", "", nil)
		if res.StatusCode != 503 || res.Header.Get("Retry-After") == "" || res.Header.Get("RateLimit") != "" {
			t.Errorf("%d %v %s", res.StatusCode, res.Header, body)
		}
	})
}

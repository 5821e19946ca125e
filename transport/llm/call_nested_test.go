package llm_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/provider"
	"github.com/drossel-dev/drossel/transport/llm"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// TestNested: a gateway that is applied twice counts once, and reports a tighter limit around it.
func TestNested(t *testing.T) {
	n := limitedBy(t, "calls: {key: [model], limits: {requests: 100/day}}\n  outer: {key: [ip], limits: [{rate: 2/day}]}")
	g := &llm.Gateway{Limiter: n, Options: llm.Options{Policy: "calls"}}
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodPost, chat, strings.NewReader(`{"model":"m","messages":[{"role":"user","content":"a"}]}`))
	middleware.New(n, middleware.Options{Policy: "outer"})(g.Handler(g.Handler(new(provider.Provider)))).ServeHTTP(w, r)
	if err := g.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	if h := w.Header(); w.Code != http.StatusOK || g.Stats().Calls != 1 || h.Get("X-RateLimit-Remaining") != "1" ||
		!strings.Contains(h.Get("RateLimit"), "r=99") {
		t.Errorf("status %d, %+v, %v", w.Code, g.Stats(), h)
	}
}

func TestDeniedCallIsRefundedToMiddleware(t *testing.T) {
	n := limitedBy(t, "calls: {key: [model], limits: {requests: 1/3650d}}\n  outer: {key: [ip], limits: [{rate: 2/3650d}]}")
	g := &llm.Gateway{Limiter: n, Options: llm.Options{Policy: "calls"}}
	app := middleware.New(n, middleware.Options{Policy: "outer"})(g.Handler(new(provider.Provider)))
	for i, want := range []int{200, 429, 200, 429} {
		w := httptest.NewRecorder()
		body := `{"model":"` + "aabc"[i:i+1] + `","messages":[{"role":"user","content":"a"}]}`
		if app.ServeHTTP(w, httptest.NewRequest(http.MethodPost, chat, strings.NewReader(body))); w.Code != want {
			t.Errorf("call %d: status %d, want %d", i+1, w.Code, want)
		}
	}
	if err := g.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
}

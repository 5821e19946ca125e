package api

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestProxyWithoutNode has two proxies answer as Envoy does if it reaches no node.
func TestProxyWithoutNode(t *testing.T) {
	for want, req := range map[int64]policy.Request{2: {Policy: "api"}, 1: {Policy: "api", Refund: true}} {
		var calls atomic.Int64
		cfg := ClientConfig{Deadline: time.Minute}
		for range 2 {
			proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "application/grpc")
				w.Header().Set("Grpc-Status", "12") // no health checks
				if r.URL.Path == "/drossel.v1.RateLimiter/CheckBatch" {
					calls.Add(1)
					w.Header().Set("Grpc-Status", "14")
				}
			}))
			proxy.Config.Protocols = new(http.Protocols)
			proxy.Config.Protocols.SetUnencryptedHTTP2(true)
			proxy.Start()
			t.Cleanup(proxy.Close)
			cfg.Endpoints = append(cfg.Endpoints, proxy.Listener.Addr().String())
		}
		c, err := Dial(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if _, err := c.Check(t.Context(), req); calls.Load() != want || (err != nil) != req.Refund {
			t.Errorf("refund: %v: %d calls and the error %v, want %d calls", req.Refund, calls.Load(), err, want)
		}
	}
}

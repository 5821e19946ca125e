package middleware_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// discard is a response with only a header.
type discard struct{ header http.Header }

func (d *discard) Header() http.Header       { return d.header }
func (*discard) Write(p []byte) (int, error) { return len(p), nil }
func (*discard) WriteHeader(int)             {}

// requester returns a function that sends a request from the next of 1,000 addresses.
func requester(tb testing.TB, name string) func() {
	text := `version: 1
attributes: {ip: {ipv4: 32, ipv6: 64}}
exempt: [{route: [/healthz, /readyz]}]
policies:
  anonymous: {when: {user: absent}, key: [ip], limits: [{rate: 100M/min}]}
  user: {when: {user: present}, key: [user], limits: [{rate: 5/s}]}
  login: {when: {route: [/v1/login, "/v1/login.*"]}, key: [ip], limits: [{rate: 5/min}]}`
	if name != "" {
		text = "{version: 1, policies: {api: {key: [ip], limits: [{rate: 100M/min}]}}}"
	}
	set, err := policy.Parse("test.yaml", []byte(text))
	if err != nil {
		tb.Fatal(err)
	}
	n, err := node.New(node.Config{Policies: set})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { n.Close() })
	if err := n.Start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	h := middleware.New(n, middleware.Options{Policy: name, TrustedNetworks: headers.PrivateNetworks()})(
		http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	requests, i := make([]*http.Request, 1000), 0
	for i := range requests {
		requests[i] = httptest.NewRequest("GET", "/v1/items/7", nil)
		requests[i].RemoteAddr = fmt.Sprintf("203.0.%d.%d:4711", i/250, i%250)
	}
	return func() {
		h.ServeHTTP(&discard{http.Header{}}, requests[i%len(requests)])
		i++
	}
}

// TestAllocations includes three for the response and its header.
func TestAllocations(t *testing.T) {
	for policy, most := range map[string]float64{"api": 8, "": 11} {
		if got := testing.AllocsPerRun(2000, requester(t, policy)); got > most {
			t.Errorf("policy %q: %v allocations for a request, want at most %v", policy, got, most)
		}
	}
}

func BenchmarkMiddleware(b *testing.B) {
	for _, policy := range []string{"api", ""} {
		b.Run("policy="+policy, func(b *testing.B) {
			request := requester(b, policy)
			b.ReportAllocs()
			for b.Loop() {
				request()
			}
		})
	}
}

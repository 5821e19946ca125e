package envoy

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/headers"
)

// BenchmarkShouldRateLimit is what the adapter adds to a call, without gRPC and the limiter: two descriptors, one with two entries.
func BenchmarkShouldRateLimit(b *testing.B) {
	in := call("ann", "bob")
	in.Descriptors[1].Entries = entries("user", "bob", "path", "/v1/things")
	ok := policy.Decision{Allowed: true, DecidedBy: policy.Lease, Policy: "edge.user", LimitName: "edge.user", Limit: 5, Remaining: 3, Window: day}
	for name, lim := range map[string]fixed{"admitted": said(ok, ok), "denied": said(ok, denial())} {
		b.Run(name, func(b *testing.B) {
			s := New(lim, Options{})
			b.ReportAllocs()
			for b.Loop() {
				if _, err := s.ShouldRateLimit(b.Context(), in); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkOnNode is a whole call without gRPC, with the daemon's default of no headers.
func BenchmarkOnNode(b *testing.B) {
	for name, rate := range map[string]string{"admitted": "1_000_000_000/s", "denied": "1/day"} {
		b.Run(name, func(b *testing.B) {
			set, err := policy.Parse("limits.yaml", []byte("version: 1\npolicies:\n  p: {key: [user], limits: [{rate: "+rate+"}]}"))
			if err != nil {
				b.Fatal(err)
			}
			n, err := node.New(node.Config{Policies: set})
			if err == nil {
				err = n.Start(b.Context())
			}
			if err != nil {
				b.Fatal(err)
			}
			defer n.Close()
			s, in := New(n, Options{Headers: []headers.Style{}}), call("ann")
			in.Descriptors[0].Entries = entries("user", "ann", "path", "/v1/things")
			b.ReportAllocs()
			for b.Loop() {
				if _, err := s.ShouldRateLimit(b.Context(), in); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// An answer's messages are allocated together, and no body is encoded for a denial.
func TestAllocations(t *testing.T) {
	s, in := New(said(denial()), Options{Headers: []headers.Style{}}), call("ann")
	if got := testing.AllocsPerRun(100, func() { s.ShouldRateLimit(t.Context(), in) }); got > 20 {
		t.Errorf("a denial takes %v allocations, want at most 20", got)
	}
}

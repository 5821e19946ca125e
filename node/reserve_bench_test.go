package node

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestReserveAndSettleAllocations(t *testing.T) {
	machine.SkipRace(t)
	n := start(t, Config{Policies: set(t, "units: [out]\npolicies: {tokens: {key: [tenant], limits: [{unit: out, rate: 1000000000/s}]}}")})
	req := policy.Request{Policy: "tokens", Attributes: attributes{"tenant": "acme"}, Costs: map[string]int64{"out": 300}}
	used := map[string]int64{"out": 200}
	allocs := testing.AllocsPerRun(1000, func() {
		r, err := n.Reserve(ctx, policy.ReserveRequest{Request: req, Begin: true})
		if err != nil || !r.Allowed {
			t.Fatal(r, err)
		}
		if _, err := n.Settle(ctx, r.ID, used); err != nil {
			t.Fatal(err)
		}
	})
	if t.Logf("%v allocations", allocs); allocs > 11 {
		t.Errorf("a reservation and its settlement allocate %v times, want at most 11", allocs)
	}
}

// BenchmarkReserve compares a reservation that is settled with a check of the same key, which this node owns, in turns.
func BenchmarkReserve(b *testing.B) {
	n := start(b, Config{Policies: set(b, "units: [out]\npolicies: {tokens: {key: [tenant], limits: [{unit: out, rate: 1000000000/s}]}}")})
	req := policy.Request{Policy: "tokens", Attributes: attributes{"tenant": "acme", "model": "m"}, Costs: map[string]int64{"out": 300}}
	used := map[string]int64{"out": 200}
	const rounds = 1000
	var took [2]time.Duration
	b.ReportAllocs()
	for b.Loop() {
		begun := time.Now()
		for range rounds {
			if d, err := n.Check(ctx, req); err != nil || !d.Allowed {
				b.Fatal(d, err)
			}
		}
		middle := time.Now()
		for range rounds {
			r, err := n.Reserve(ctx, policy.ReserveRequest{Request: req, Begin: true})
			if err != nil || !r.Allowed {
				b.Fatal(r, err)
			}
			if _, err := n.Settle(ctx, r.ID, used); err != nil {
				b.Fatal(err)
			}
		}
		took[0] += middle.Sub(begun)
		took[1] += time.Since(middle)
	}
	all := float64(b.N * rounds)
	b.ReportMetric(float64(took[0].Nanoseconds())/all, "ns/check")
	b.ReportMetric(float64(took[1].Nanoseconds())/all, "ns/reserve+settle")
	b.ReportMetric(float64(took[1])/float64(took[0]), "ratio")
}

package envoy

import (
	"context"
	"maps"
	"strconv"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/meter"
)

// A ledger has the exact and the estimated amount of each type of usage event.
type ledger map[string][2]float64

func (l ledger) Send(_ context.Context, events []meter.Event) ([]meter.Refusal, error) {
	for _, e := range events {
		value, err := strconv.ParseFloat(e.Data.Value, 64)
		if err != nil {
			return nil, err
		}
		sums := l[e.Type]
		sums[map[bool]int{true: 1}[e.Data.Estimated]] += value
		l[e.Type] = sums
	}
	return nil, nil
}

// billed returns the bill of 12 requests.
func billed(t *testing.T, policies string, before, after descriptors) ledger {
	t.Helper()
	set, err := policy.Parse("limits.yaml", []byte("version: 1\npolicies:\n"+policies))
	if err != nil {
		t.Fatal(err)
	}
	bill := ledger{}
	m, err := meter.Open(meter.Config{Dir: t.TempDir(), Sink: bill})
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.New(node.Config{Policies: set, Meter: m})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := admitted(t, New(n, Options{}), before, after); got != 12 {
		t.Errorf("%d admitted, want 12", got)
	}
	n.Close()
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return bill
}

// TestGuessesAreMarked: however Envoy is configured, the exact part of a bill is not above the true usage.
func TestGuessesAreMarked(t *testing.T) {
	const (
		tokens = "  p: {key: [team], cost: {after: true}, usage: true, limits: {output_tokens: 1M/d}}\n"
		beside = tokens + "  calls: {key: [team], usage: {units: [requests]}, limits: {requests: 1M/d}}"
		both   = "  p: {key: [team], cost: {after: true}, usage: true, limits: {requests: 1M/d, output_tokens: 1M/d}}"
		priced = "  p: {key: [team], cost: {after: true}, usage: true, limits: {price: 1M/d}}\nprices: {default: {output_tokens: 10000}}"
		input  = "  p: {key: [team], usage: true, limits: {input_tokens: 1M/d}}"
		points = "  p: {key: [team], cost: {after: true}, usage: true, limits: {requests: 1M/d}}"
	)
	hits := func(n int64) descriptors { return descriptors{hitting(team(), n)} }
	one, named := descriptors{team()}, descriptors{hitting(team(ChargeEntry, "output_tokens"), 100)}
	for name, tt := range map[string]struct {
		policies      string
		before, after descriptors
		want          ledger
	}{
		"named unit":        {tokens, one, named, ledger{"p_requests": {12, 0}, "p_output_tokens": {1200, 0}}},
		"named, beside":     {beside, one, named, ledger{"p_requests": {12, 0}, "p_output_tokens": {1200, 0}, "calls_requests": {12, 0}}},
		"tokens beforehand": {input, hits(100), nil, ledger{"p_requests": {12, 0}, "p_input_tokens": {1200, 0}}},
		"points":            {points, hits(0), hits(100), ledger{"p_requests": {1200, 0}}},
		"default hit":       {tokens, one, hits(100), ledger{"p_requests": {12, 12}, "p_output_tokens": {1200, 0}}},
		"zero hits":         {tokens, hits(0), hits(100), ledger{"p_requests": {0, 12}, "p_output_tokens": {1200, 0}}},
		"single tokens":     {tokens, one, hits(1), ledger{"p_requests": {12, 12}, "p_output_tokens": {0, 12}}},
		"price":             {priced, one, hits(100), ledger{"p_requests": {12, 12}, "p_output_tokens": {1200, 0}, "p_price": {12, 0}}},
		"two units":         {both, one, hits(100), ledger{"p_requests": {12, 1200}}},
		"beside": {
			beside, one, hits(100), ledger{"p_requests": {12, 1200}, "p_output_tokens": {0, 1200}, "calls_requests": {12, 1200}},
		},
		"weights": {
			beside, hits(5), named, ledger{"p_requests": {0, 60}, "p_output_tokens": {1200, 60}, "calls_requests": {0, 60}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := billed(t, tt.policies, tt.before, tt.after); !maps.Equal(got, tt.want) {
				t.Errorf("billed %v, want %v", got, tt.want)
			}
		})
	}
}

package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestEstimate: what a reservation holds of a unit before anything is known.
func TestEstimate(t *testing.T) {
	const limits = "limits: {in: 200k/min, out: {rate: 10/min, burst: 400}, month: 10M/month}, tiers: {free: {limits: {in: 500/min}}}"
	for _, c := range []struct {
		cost, unit, tier string
		want             int64
	}{
		{"", "in", "", 1000},
		{"", "in", "free", 25}, // a twentieth
		{"", "out", "", 20},
		{"", "month", "", 1000},
		{"", "requests", "", 1},
		{"", "other", "", 1000},
		{"cost: {estimate: 300}, ", "in", "", 300},
		{"cost: {estimate: 300}, ", "out", "", 300}, // what is said may be more than a twentieth
		{"cost: {estimate: 5k}, ", "out", "", 400},  // but not more than the burst
		{"cost: {estimate: {in: 4000}}, ", "in", "", 4000},
		{"cost: {estimate: {in: 4000}}, ", "in", "free", 500},
		{"cost: {estimate: {in: 4000}}, ", "out", "", 20},
		{"cost: {estimate: 300, unit: out, by: model, weights: {x: 2}}, ", "out", "", 300},
	} {
		p := readPolicy(t, "", "key: [user], "+c.cost+limits)
		v := p.For(&policy.Request{Key: "ann", Attributes: map[string]string{"tier": c.tier}})
		if got := v.EstimateOf(c.unit); got != c.want {
			t.Errorf("%s%s, tier %q: %d, want %d", c.cost, c.unit, c.tier, got, c.want)
		}
		if got := v.Enforced().EstimateOf(c.unit); got != c.want {
			t.Errorf("%s%s, tier %q: %d for what is enforced, want %d", c.cost, c.unit, c.tier, got, c.want)
		}
	}
	// What is derived from a small limit is not rounded to nothing.
	if got := readPolicy(t, "", "key: [user], limits: {in: 3/min}").EstimateOf("in"); got != 1 {
		t.Errorf("%d of a limit of 3, want 1", got)
	}
}

func TestCostAfter(t *testing.T) {
	if p := readPolicy(t, "", "key: [user], cost: {after: true}, limits: {out: 3/min}"); !p.CostAfter || !p.Enforced().CostAfter || p.Weights.By != "" {
		t.Errorf("%+v", p)
	}
	set, err := policy.Parse("f", []byte("version: 1\npolicies: {p: {key: [], cost: {after: true}, limits: {out: 3/min}}}"))
	if err != nil {
		t.Fatal(err)
	}
	if x, err := set.Explain(&policy.Request{Policy: "p"}); err != nil || !strings.Contains(x.String(), "\n  cost    is charged after the request ends, even beyond the limit\n") {
		t.Errorf("%v\n%s", err, x)
	}
	if p := readPolicy(t, "", "key: [user], cost: {after: false}, limits: {out: 3/min}"); p.CostAfter {
		t.Error("after: false is taken for true")
	}
}

func TestInvalidCostSection(t *testing.T) {
	for _, c := range []struct{ cost, want string }{
		{"{}", `cost: field "by" is missing: want an attribute, such as model`},
		{"{estimate: 5, unit: out}", `cost: field "by" is missing: want an attribute, such as model`},
		{"{estimate: 0}", `cost: estimate: 0, want a whole number above zero`},
		{"{estimate: 1.5}", `cost: estimate: count "1.5", byte 2: want a whole number, such as "10", "10_000", "10k" or "1M"`},
		{"{estimate: {}}", `cost: estimate: no units: want the amount to reserve, such as 1000 or {output_tokens: 1000}`},
		{"{estimate: [1]}", `cost: estimate: found a list: want the amount to reserve, such as 1000 or {output_tokens: 1000}`},
		{"{estimate: {outs: 1}}", `cost: estimate: unknown unit "outs": did you mean "out"?`},
		{"{after: later}", `cost: after: "later", want true or false`},
		{"{estimates: 5}", `cost: unknown field "estimates": did you mean "estimate"?`},
		{"{after: true}, sample: 50%", `sample: one check in 2, but cost.after must charge every request: remove sample`},
	} {
		_, err := policy.Parse("f", []byte("version: 1\npolicies: {p: {key: [], limits: {out: 9/s}, cost: "+c.cost+"}}\n"))
		first, _, _ := strings.Cut(fmt.Sprint(err), "\n")
		if _, got, _ := strings.Cut(first, `policy "p": `); got != c.want {
			t.Errorf("%s: %v\nwant %s", c.cost, err, c.want)
		}
	}
	for _, p := range []policy.Policy{{Estimate: -1}, {Estimates: map[string]int64{"x": 0}}} {
		p.Name, p.Unlimited = "p", true
		if p.Validate() == nil {
			t.Errorf("%+v is valid", p)
		}
	}
}

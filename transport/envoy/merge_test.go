package envoy

import (
	"fmt"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestChargesOfOneCallAreMerged(t *testing.T) {
	set, err := policy.Parse("limits.yaml", []byte(`{version: 1, units: [in, out], policies: {
  budget: {key: [tenant], cost: {after: true}, limits: {out: 1M/day}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	var checks checkSet
	for i, c := range [][2]string{{"a", "unknown"}, {"a", "in"}, {"b", "out"}, {"a", "out"}, {"a", "out"}} {
		req := policy.Request{Attributes: map[string]string{"tenant": c[0]}, Costs: map[string]int64{c[1]: 5}}
		checks = checkSet{append(checks.reqs, req), append(checks.indexes, i)}
	}
	merged := mergeCharges(set, checks)
	if got := fmt.Sprint(merged.indexes, merged.reqs[1].Costs); got != "[0 1 2 4] map[in:5 out:5]" {
		t.Errorf("got %s", got)
	}
}

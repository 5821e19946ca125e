package engine

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// One caller's inline limits block neither the operator nor other callers, and their memory is bounded.
func TestFloodOfInlineLimits(t *testing.T) {
	e := startEngine(t, "policies: {api: {key: [user], limits: [{rate: 100/min}]}}")
	for i := range maxLimits { // as if a key used each
		if _, err := e.Limits.Intern([]bucket.Limit{{Count: 1, Burst: 1, Per: time.Hour + time.Duration(i)}}); err != nil {
			t.Fatal(err)
		}
	}
	before := e.Limits.Len()
	req := policy.Request{Policy: "other", Key: "ann", Limit: &bucket.Limit{Count: 2, Burst: 2, Per: 24 * time.Hour}}
	for i := range 4 {
		var d policy.Decision
		if err := e.Check(t.Context(), &req, &d); err != nil || d.Allowed != (i < 2) || !d.Degraded || d.Limit != 2 {
			t.Errorf("check %d with a new inline limit: %+v, %v", i, d, err)
		}
	}
	if n := e.Limits.Len(); n != before {
		t.Errorf("%d groups of limits, want %d", n, before)
	}

	set, err := policy.Parse("p", []byte("{version: 1, policies: {api: {key: [user], limits: [{rate: 50/min}]}}}"))
	if err == nil {
		err = e.SetPolicies(set, 2)
	}
	if err != nil {
		t.Fatal(err)
	}
	var d policy.Decision
	if err := e.Check(t.Context(), &policy.Request{Policy: "api", Key: "ann"}, &d); err != nil || d.Limit != 50 || d.Degraded {
		t.Errorf("under the new policies: %+v, %v", d, err)
	}
}

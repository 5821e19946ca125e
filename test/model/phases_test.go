package model

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// gatewayCheck is a check in the phase Admission.
type gatewayCheck call

func (s gatewayCheck) run(r *runner) {
	req := r.request(call(s))
	asked := productRequest(req)
	asked.Phase = policy.Admission
	got, err := r.product.via(s.Via).Check(r.ctx, asked)
	r.compare(got, err, r.model.Admit(req))
}

func TestAdmissionBeforeLateCharge(t *testing.T) {
	var steps []step
	for i := range 5 {
		steps = append(steps, gatewayCheck{User: "ann", Via: i}, gatewayCheck{User: "ann", Tokens: 5}, check{User: "ann", Tokens: 30})
	}
	for _, limits := range [][]Limit{{tokenQuota("a", 100)}, {requestQuota("a", 4)}, {requestQuota("a", 20), tokenRate("b", "100/d")}} {
		c := with(userPolicy(limits...), chargedAfter)
		replay(t, on(onSingle, c, steps...))
		replay(t, on(onCluster, c, steps...))
	}
}

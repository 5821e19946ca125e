package envoy

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

func TestDenialHasItsID(t *testing.T) {
	ds := []policy.Decision{{DecidedBy: policy.Owner, Policy: "api", Never: true, Denial: policy.DenialID{1, 2, 3, 4, 5}}}
	id, set := ds[0].Denial.String(), responseHeaders(nil, time.Now, true, ds)
	told := dynamicMetadata("edge", checkSet{indexes: []int{0}}, ds).AsMap()["limits"].([]any)[0].(map[string]any)
	if len(set) != 1 || set[0].GetKey() != headers.DenialField || set[0].GetValue() != id || told["denial"] != id {
		t.Errorf("fields %v, metadata %v", set, told)
	}
}

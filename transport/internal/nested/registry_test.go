package nested

import (
	"net/http"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestRegistry has more concurrent requests than shards, which end in any order.
func TestRegistry(t *testing.T) {
	headers, all := make([]http.Header, 3*len(registry)), make([]*Entry, 3*len(registry))
	for i := range headers {
		headers[i] = http.Header{}
		all[i] = Register(headers[i], new(Layer), new(policy.Request), &policy.Decision{Remaining: int64(i)}, new(Receipt))
	}
	for _, i := range machine.Rand(t, 0).Perm(len(all)) {
		if a := OuterHTTP(t.Context(), headers[i]); a == nil || a.Decision.Remaining != int64(i) {
			t.Fatalf("request %d has the admission %+v", i, a)
		}
		if OuterHTTP(t.Context(), headers[i]) != nil || Last(t.Context(), headers[i]) == nil {
			t.Fatalf("request %d: only Last may return its admission again", i)
		}
		if all[i].Remove(); Last(t.Context(), headers[i]) != nil {
			t.Fatalf("request %d is registered after its end", i)
		}
	}
}

package access

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestScopeMatchesEitherName(t *testing.T) {
	set, err := policy.Parse("f", []byte(`{version: 1, policies: {
  public: {formerly: api, key: [user], limits: [{rate: 1/s}]}, other: {key: [user], limits: [{rate: 1/s}]}}}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, scope := range []string{"api", "pub*"} {
		var e entry
		e.Policies = []string{scope}
		for name, want := range map[string]bool{"api": true, "public": true, "other": false, "unknown": false} {
			if err := e.covers(func() *policy.Set { return set }, name); (err == nil) != want {
				t.Errorf("a token for %s, policy %s: got %v", scope, name, err)
			}
		}
	}
}

package identity

import (
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestKeyBeyondMaxLookupsIsNotUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "api_keys: {}\n")
		a, set := &f.keys, f.set
		for range maxLookups {
			a.lookups <- struct{}{}
		}
		req := &policy.Request{Attributes: map[string]string{"api_key": "ann"}}
		if _, v := a.verify(t.Context(), set, req); v != policy.KeyUnchecked {
			t.Errorf("at the bound, a new key is %v, want unchecked", v)
		}
		if found := a.lookUp(t.Context(), set, policy.HashKey("debtor"), set.APIKeys.ID("debtor"), true); found.Key == nil {
			t.Errorf("at the bound, a key that was valid is %v", found.Verdict)
		}
		<-a.lookups
		if k, v := a.verify(t.Context(), set, req); k == nil {
			t.Errorf("below the bound, the new key is %v", v)
		}
	})
}

package engine

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A remoteKeyStore knows every API key, but owns none.
type remoteKeyStore struct{ noStore }

func (remoteKeyStore) OwnAPIKey(bucket.ID, policy.KeyHash) (*policy.APIKey, policy.KeyVerdict, bool) {
	return nil, policy.KeyUnchecked, false
}

func (remoteKeyStore) APIKey(context.Context, bucket.ID, policy.KeyHash) (*policy.APIKey, policy.KeyVerdict, error) {
	return &policy.APIKey{User: "ann"}, policy.KeyValid, nil
}

func TestKeyBeyondMaxLookupsIsNotUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEngine(t, "api_keys: {keys: [{hash: "+policy.HashKey("listed").String()+", user: bob}]}\n"+
			"policies: {api: {key: [api_key], limits: [{rate: 10/d}]}}")
		a, set := &e.apiKeys, e.Rules.Load()
		a.store = remoteKeyStore{}
		for range maxLookups {
			a.lookups <- struct{}{}
		}
		req := &policy.Request{Attributes: map[string]string{"api_key": "new"}}
		if _, v := a.verify(t.Context(), set, req); v != policy.KeyUnchecked {
			t.Errorf("at the bound, a new key is %v, want unchecked", v)
		}
		if found := a.lookUp(t.Context(), set, policy.HashKey("old"), set.APIKeys.ID("old"), true); found.Key == nil {
			t.Errorf("at the bound, a key that was valid is %v", found.Verdict)
		}
		<-a.lookups
		if k, v := a.verify(t.Context(), set, req); k == nil {
			t.Errorf("below the bound, the new key is %v", v)
		}
	})
}

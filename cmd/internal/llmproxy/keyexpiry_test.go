package llmproxy

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// expiringKey is a store in which every hash is the same key.
type expiringKey struct {
	Keys
	key policy.APIKey
}

func (s *expiringKey) FindAPIKey(context.Context, policy.KeyHash) (*policy.APIKey, policy.KeyVerdict) {
	if s.key.HasExpired(time.Now()) {
		return nil, policy.KeyExpired
	}
	return &s.key, policy.KeyValid
}

func TestCachedKeyExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newKeyCache(&expiringKey{key: policy.APIKey{User: "ann", ExpiresAt: time.Now().Add(keyTTL / 2)}})
		for _, want := range []policy.KeyVerdict{policy.KeyValid, policy.KeyExpired} {
			if _, got := c.find(t.Context(), policy.HashKey("key")); got != want {
				t.Errorf("the verdict is %v, want %v", got, want)
			}
			time.Sleep(keyTTL / 2)
		}
	})
}

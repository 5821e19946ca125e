package node

import (
	"context"
	"fmt"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/partition/routing"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
)

var errKeysAwaited = fmt.Errorf("%w: an unreachable instance may have this API key: try again", policy.ErrUnavailable)

// awaitedKeys is the engine's view of the stored settings. While the router waits for stored API keys, a key that
// is not found is unchecked instead of unknown. Operators' commands use the store itself, so that they can add it.
type awaitedKeys struct {
	*keystore.Limits
	router *routing.Router
}

// OwnAPIKey implements identity.Store.
func (s awaitedKeys) OwnAPIKey(id bucket.ID, hash policy.KeyHash) (*policy.APIKey, policy.KeyVerdict, bool) {
	if s.router.AwaitsKeys() {
		return nil, policy.KeyUnchecked, false
	}
	return s.Limits.OwnAPIKey(id, hash)
}

// APIKey implements identity.Store.
func (s awaitedKeys) APIKey(
	ctx context.Context, id bucket.ID, hash policy.KeyHash,
) (*policy.APIKey, policy.KeyVerdict, error) {
	waits := s.router.AwaitsKeys() // first, because the key may arrive during the lookup
	k, v, err := s.Limits.APIKey(ctx, id, hash)
	if waits && v == policy.KeyUnknown {
		return nil, policy.KeyUnchecked, errKeysAwaited
	}
	return k, v, err
}

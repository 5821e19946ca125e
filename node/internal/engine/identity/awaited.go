package identity

import (
	"context"
	"fmt"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

var errKeysAwaited = fmt.Errorf("%w: an unreachable instance may have this API key: try again", policy.ErrUnavailable)

// DoubtUnknownKeys makes an API key that is not found unchecked instead of unknown, while awaitsKeys returns true.
// Call it after SetStore, and before the first request.
func (id *Identifier) DoubtUnknownKeys(awaitsKeys func() bool) {
	id.keys.store = incompleteStore{id.keys.store, awaitsKeys}
}

// An incompleteStore is a Store from which API keys may still be missing.
type incompleteStore struct {
	Store
	awaitsKeys func() bool
}

func (s incompleteStore) OwnAPIKey(id bucket.ID, hash policy.KeyHash) (*policy.APIKey, policy.KeyVerdict, bool) {
	if s.awaitsKeys() {
		return nil, policy.KeyUnchecked, false
	}
	return s.Store.OwnAPIKey(id, hash)
}

func (s incompleteStore) APIKey(
	ctx context.Context, id bucket.ID, hash policy.KeyHash,
) (*policy.APIKey, policy.KeyVerdict, error) {
	waits := s.awaitsKeys() // first, because the key may arrive during the lookup
	k, v, err := s.Store.APIKey(ctx, id, hash)
	if waits && v == policy.KeyUnknown {
		return nil, policy.KeyUnchecked, errKeysAwaited
	}
	return k, v, err
}

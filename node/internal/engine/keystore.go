package engine

import (
	"context"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/identity"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
	"github.com/drossel-dev/drossel/transport"
)

// A KeyStore holds per-key data: API keys, customer records and overrides.
type KeyStore interface {
	identity.Store
	Move(ctx context.Context, moves []keystore.Move) error
}

// noStore is the empty KeyStore.
type noStore struct{}

func (noStore) OwnAPIKey(bucket.ID, policy.KeyHash) (*policy.APIKey, policy.KeyVerdict, bool) {
	return nil, policy.KeyUnknown, true
}

func (noStore) APIKey(context.Context, bucket.ID, policy.KeyHash) (*policy.APIKey, policy.KeyVerdict, error) {
	return nil, policy.KeyUnknown, nil
}

func (noStore) Get(context.Context, bucket.ID) (transport.Entry, string, error) {
	return transport.Entry{}, "", nil
}

func (noStore) Find(context.Context, bucket.ID) (transport.Entry, string, error) {
	return transport.Entry{}, "", nil
}

func (noStore) Move(context.Context, []keystore.Move) error { return nil }

func (noStore) RevokedKey(context.Context, bucket.ID) (*policy.APIKey, error) { return nil, nil }

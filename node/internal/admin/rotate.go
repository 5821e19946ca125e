package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Rotate implements node.Customers.RotateKey.
func (a *APIKeys) Rotate(ctx context.Context, hash policy.KeyHash, grace time.Duration) (secret string, r policy.APIKeyResult) {
	old, err := a.rotatable(ctx, hash, grace)
	if err != nil {
		r.Err = err
		return "", r
	}
	next := *old
	next.CreatedAt = time.Time{}
	if secret, r = a.Generate(ctx, next); r.Err != nil {
		return "", r
	}
	if err := a.retire(ctx, old, grace); err != nil {
		// Nobody has the new secret, so it does no harm if this fails too.
		a.set(context.WithoutCancel(ctx), []policy.APIKey{{Hash: r.Key.Hash}}, forgetOwners)
		return "", policy.APIKeyResult{KeyResult: policy.KeyResult{Err: err}}
	}
	if !old.ExpiresAt.IsZero() {
		r.Warning = joinWarnings(r.Warning, "like the old API key, the new one works"+untilText(old.ExpiresAt))
	}
	policies := a.rules.Load().Policies
	countsByKey := func(name string) bool {
		p, err := policies.Policy(name)
		return err == nil && p.HasAPIKey()
	}
	if slices.ContainsFunc(policies.Names(), countsByKey) {
		r.Warning = joinWarnings(r.Warning, "a policy counts by API key, and its usage, overrides and credits stay "+
			"with the old key: count by user or tenant instead")
	}
	return secret, r
}

// rotatable returns the stored key, or why it cannot be rotated.
func (a *APIKeys) rotatable(ctx context.Context, hash policy.KeyHash, grace time.Duration) (*policy.APIKey, error) {
	if grace < 0 {
		return nil, fmt.Errorf("%w: grace is %v, want how long the old key still works", policy.ErrInvalid, grace)
	}
	if policies := a.rules.Load().Policies; policies.APIKeys() != nil && policies.APIKey(hash) != nil {
		return nil, fmt.Errorf("%w: the API key is listed in the policy file: replace it there", policy.ErrInvalid)
	}
	k, _, err := a.store.APIKey(ctx, a.idOf(hash), hash)
	switch {
	case err != nil:
		return nil, err
	case k == nil:
		return nil, policy.ErrUnknownAPIKey
	case k.HasExpired(a.cl.TimeOfDay()):
		return nil, fmt.Errorf("%w: the API key has expired: generate a new one", policy.ErrInvalid)
	}
	return k, nil
}

// retire makes a key stop working after grace. It fails if the key was revoked meanwhile.
func (a *APIKeys) retire(ctx context.Context, k *policy.APIKey, grace time.Duration) error {
	if grace == 0 {
		r := a.Set(ctx, []policy.APIKey{{Hash: k.Hash}})[0]
		if r.Unchanged {
			return policy.ErrUnknownAPIKey
		}
		return r.Err
	}
	end := a.cl.TimeOfDay().Add(grace)
	if k.HasExpired(end) {
		end = k.ExpiresAt
	}
	return a.Update(ctx, []policy.APIKeyChange{{Hash: k.Hash, ExpiresAt: &end}})[0].Err
}

package engine

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// LookUpAPIKey implements node.Node.FindAPIKey.
func (e *Engine) LookUpAPIKey(ctx context.Context, hash policy.KeyHash) (*policy.APIKey, policy.KeyVerdict) {
	if e.cl.Accepts(ctx) != nil {
		return nil, policy.KeyUnchecked
	}
	return e.FindKey(ctx)(hash)
}

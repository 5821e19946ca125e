package engine

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// LookUpAPIKey implements node.Node.FindAPIKey.
func (e *Engine) LookUpAPIKey(ctx context.Context, hash policy.KeyHash) (*policy.APIKey, policy.KeyVerdict) {
	if e.cl.Accepts(ctx) != nil {
		return nil, policy.KeyUnchecked
	}
	return e.FindKey(ctx)(hash)
}

// verifyTimeout is long enough for another node to take over from a key's owner that has crashed.
const verifyTimeout = 2 * time.Second

// VerifyAPIKey implements node.Node.VerifyAPIKey.
func (e *Engine) VerifyAPIKey(ctx context.Context, text string) (*policy.APIKey, policy.KeyVerdict) {
	if e.cl.Accepts(ctx) != nil {
		return nil, policy.KeyUnchecked
	}
	a, set := &e.apiKeys, e.Rules.Load()
	id := set.APIKeys.ID(text)
	found, ok := set.APIKeys.Confirmed(id, e.cl.Elapsed(), a.watch)
	if !ok {
		timeout := func(context.Context, int) time.Duration { return verifyTimeout }
		found = a.fetch(ctx, set, policy.HashKey(text), id, found.Key != nil, timeout)
	}
	return a.unlessExpired(found.Key, found.Verdict)
}

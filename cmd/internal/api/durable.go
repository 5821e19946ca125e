package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/review"
	"github.com/drossel-dev/drossel/transport/web"
)

const dataDirAdvice = "which a restart of all nodes would lose: start each node with its own --data-dir DIR, " +
	"or with --data-dir none to accept that"

// NeedsDataDir returns an error if set has state that a node without a data directory must not accept.
func NeedsDataDir(set *policy.Set, hasUsageDir bool) error {
	if reason := review.NeedsDisk(set, hasUsageDir); reason != "" {
		return policy.ErrorFromText(policy.ErrInvalidPolicy, reason+", "+dataDirAdvice)
	}
	return nil
}

// RefuseDurable makes the routes of cfg refuse to store API keys and customers, and to apply policies for which
// refusal returns an error. Removals still work.
func RefuseDurable(cfg *web.Config, n *node.Node, refusal func(*policy.Set) error) {
	cfg.Policies = disklessPolicies{policyAPI{n}, refusal}
	cfg.APIKeys = disklessKeys{n}
	cfg.Customers = disklessCustomers{n.Customers()}
}

var errNoDataDir = fmt.Errorf("%w: this node has no data directory for API keys and customers, %s",
	policy.ErrInvalid, dataDirAdvice)

// disklessPolicies, disklessKeys and disklessCustomers are the APIs that RefuseDurable installs.
type disklessPolicies struct {
	policyAPI
	refusal func(*policy.Set) error
}

func (a disklessPolicies) Apply(ctx context.Context, name, text string) (any, error) {
	if err := a.check(name, text); err != nil {
		return nil, err
	}
	return a.policyAPI.Apply(ctx, name, text)
}

func (a disklessPolicies) ApplyForced(ctx context.Context, name, text string) (any, error) {
	if err := a.check(name, text); err != nil {
		return nil, err
	}
	return a.policyAPI.ApplyForced(ctx, name, text)
}

func (a disklessPolicies) check(name, text string) error {
	set, err := policy.Parse(name, []byte(text))
	if err != nil {
		return err
	}
	return a.refusal(set)
}

type disklessKeys struct{ *node.Node }

func (a disklessKeys) SetAPIKeys(ctx context.Context, keys []policy.APIKey) []policy.KeyResult {
	// A key without a user, a tenant and a tier is a removal.
	if slices.ContainsFunc(keys, func(k policy.APIKey) bool { return k.User+k.Tenant+k.Tier != "" }) {
		return slices.Repeat([]policy.KeyResult{{Err: errNoDataDir}}, len(keys))
	}
	return a.Node.SetAPIKeys(ctx, keys)
}

type disklessCustomers struct{ node.Customers }

func (a disklessCustomers) GenerateKey(context.Context, policy.APIKey) (string, policy.APIKeyResult) {
	return "", policy.APIKeyResult{KeyResult: policy.KeyResult{Err: errNoDataDir}}
}

func (a disklessCustomers) Change(ctx context.Context, changes ...policy.CustomerChange) []policy.CustomerResult {
	if slices.ContainsFunc(changes, func(c policy.CustomerChange) bool { return !c.Remove }) {
		return slices.Repeat([]policy.CustomerResult{{KeyResult: policy.KeyResult{Err: errNoDataDir}}}, len(changes))
	}
	return a.Customers.Change(ctx, changes...)
}

package identity

import (
	"context"
	"fmt"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
)

// APIKeyID returns the ID under which an API key is stored.
func (id *Identifier) APIKeyID(h policy.KeyHash) bucket.ID { return id.keys.storeID(h) }

// Invalidate makes the next check look up an API key or a customer record that this node has changed.
func (id *Identifier) Invalidate(stored bucket.ID) { id.keys.watch.Invalidate(stored) }

// FindKey returns a lookup of API keys for explanations. It waits until ctx ends, and caches nothing.
func (id *Identifier) FindKey(ctx context.Context) policy.FindKey {
	return func(h policy.KeyHash) (*policy.APIKey, policy.KeyVerdict) {
		if policies := id.rules.Load().Policies; policies.APIKeys() != nil {
			if k := policies.APIKey(h); k != nil {
				return id.keys.unlessExpired(k, policy.KeyValid)
			}
		}
		k, v, _ := id.keys.store.APIKey(ctx, id.APIKeyID(h), h) // the verdict reports a failure too
		return id.keys.unlessExpired(k, v)
	}
}

// LookUpAPIKey implements node.Node.FindAPIKey.
func (id *Identifier) LookUpAPIKey(ctx context.Context, hash policy.KeyHash) (*policy.APIKey, policy.KeyVerdict) {
	if id.cl.Accepts(ctx) != nil {
		return nil, policy.KeyUnchecked
	}
	return id.FindKey(ctx)(hash)
}

// Record asks the owner for a customer's record, and returns nil if there is none.
func (id *Identifier) Record(ctx context.Context, customer string) (*policy.Customer, error) {
	entry, _, err := id.keys.store.Find(ctx, keystore.CustomerID(id.cl, customer))
	if err != nil {
		return nil, err
	}
	return keystore.ReadCustomer(entry.Text)
}

// Describe is Identify for reports and operator commands. It accepts the hash of an API key, keeps the
// attributes of a request without a key, uses no cache, and counts nothing.
func (id *Identifier) Describe(ctx context.Context, req *policy.Request) error {
	return id.describe(ctx, req, false)
}

// DescribeUsage is Describe, but ignores an invalid API key if the request selects a bucket without the
// key's owner. So the usage of a revoked key can still be read.
func (id *Identifier) DescribeUsage(ctx context.Context, req *policy.Request) error {
	p, err := id.rules.Load().Policies.Policy(req.Policy)
	if err == nil {
		_, err = p.AppendKey(nil, req)
	}
	return id.describe(ctx, req, err == nil)
}

func (id *Identifier) describe(ctx context.Context, req *policy.Request, ignoreInvalid bool) error {
	set, find := id.rules.Load().Policies, id.FindKey(ctx)
	if err := set.RejectKeyHash(req, find); err != nil {
		return err
	}
	if keys := set.APIKeys(); keys.Verifies(req) && !keys.Shadow && req.Attributes[keys.Attribute] != "" {
		switch k, verdict := set.FindOwner(req.Attributes[keys.Attribute], find); {
		case verdict == policy.KeyValid:
			req.Identify(k)
		case verdict == policy.KeyUnchecked:
			return fmt.Errorf("%w: the node that stores the API key cannot be reached: try again", policy.ErrUnavailable)
		case !ignoreInvalid:
			return fmt.Errorf("%w: the attribute %s is not a valid API key: check it, or name the key without it",
				policy.ErrInvalid, keys.Attribute)
		}
	}
	customer := set.CustomerOf(req)
	if customer == "" {
		return nil
	}
	record, err := id.Record(ctx, customer)
	req.ApplyCustomer(record)
	return err
}

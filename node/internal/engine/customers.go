package engine

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
)

// Customers is the second half of stage 1: it applies the record of a request's customer.
type Customers struct {
	e     *Engine
	cache *apikeys.Cache

	suspended, unchecked atomic.Uint64 // denials
}

// identify applies the customer's record, and reports whether that has decided the request.
func (c *Customers) identify(
	ctx context.Context, set *rules.Set, req *policy.Request, reserves bool, d *policy.Decision,
) (decided bool) {
	id := set.Policies.CustomerOf(req)
	if id == "" {
		return false
	}
	found := c.find(ctx, id, c.e.cl.LookupTimeout)
	if c.denies(set, found, req, set.HasEnded(req, reserves), d) {
		return true
	}
	if req.User != nil && req.User.Hash != (policy.KeyHash{}) {
		policy.ReportIdentity(ctx, req.User)
	} else if found.Customer != nil {
		policy.ReportIdentity(ctx, &policy.APIKey{Tier: found.Customer.Tier})
	}
	if req.Refund && req.Ago > 0 && set.Policies.HasTiers() {
		sender := req.Sender()
		if sender.Hash == (policy.KeyHash{}) { // changes of the tier are tracked by hash
			sender.Hash = policy.HashKey(id)
		}
		req.User = &sender
		c.e.apiKeys.noteStored(ctx, set, keystore.CustomerID(c.e.cl, id), sender.Hash, req.Ago)
	}
	return false
}

// denies applies the result of a lookup to req, and fills in d if the request must not proceed. The
// refund or the cost of a request that has ended still applies to a suspended customer.
func (c *Customers) denies(
	set *rules.Set, found apikeys.Answer, req *policy.Request, ended bool, d *policy.Decision,
) bool {
	req.ApplyCustomer(found.Customer)
	switch {
	case found.Verdict == policy.KeyUnchecked && !set.Exempts(req):
		*d = policy.Decision{Degraded: true, DecidedBy: policy.Timeout, Allowed: req.Refund}
		if !req.Refund {
			d.RetryAfter = time.Second
			c.unchecked.Add(1)
		}
	case found.Customer != nil && found.Customer.Suspended && !ended:
		*d = policy.Decision{Never: true, DecidedBy: policy.Suspended}
		c.suspended.Add(1)
	default:
		return false
	}
	d.Node = c.e.cl.Name
	c.e.Denials.Denied(nil, 0, req, d)
	return true
}

// applyKnown applies the customer's record if that needs no lookup and denies nothing, and reports
// whether it did.
func (c *Customers) applyKnown(set *rules.Set, req *policy.Request) bool {
	id := set.Policies.CustomerOf(req)
	if id == "" {
		return true
	}
	found, ok := c.cache.Confirmed(c.cache.ID(id), c.e.cl.Elapsed(), c.e.apiKeys.watch)
	if !ok || found.Customer != nil && found.Customer.Suspended {
		return false
	}
	req.ApplyCustomer(found.Customer)
	return true
}

// find returns a customer's record from the cache, or else from its owner.
func (c *Customers) find(
	ctx context.Context, customer string, timeout func(ctx context.Context, partition int) time.Duration,
) apikeys.Answer {
	e := c.e
	id, begun := c.cache.ID(customer), e.cl.Elapsed()
	found, fresh := c.cache.Find(id, begun, e.apiKeys.watch)
	if fresh {
		return found
	}
	e.apiKeys.watch.Want(begun)
	stored := keystore.CustomerID(e.cl, customer)
	partition := e.cl.PartitionOf(stored)
	ctx, cancel := context.WithTimeout(ctx, timeout(ctx, partition))
	defer cancel()
	record, err := c.read(ctx, stored)
	if err != nil {
		return c.cache.Failed(id, begun)
	}
	if record != nil {
		record.ID = "" // the cache must not keep the name of an erased customer
	}
	found = apikeys.Answer{Customer: record, Slot: apikeys.SlotOf(stored), Partition: int32(partition)}
	c.cache.Learn(id, found, begun)
	return found
}

func (c *Customers) read(ctx context.Context, stored bucket.ID) (*policy.Customer, error) {
	entry, _, err := c.e.store.Find(ctx, stored)
	if err != nil {
		return nil, err
	}
	return keystore.ReadCustomer(entry.Text)
}

// Record asks the owner for a customer's record, and returns nil if there is none.
func (c *Customers) Record(ctx context.Context, id string) (*policy.Customer, error) {
	return c.read(ctx, keystore.CustomerID(c.e.cl, id))
}

// Identify implements node.Customers.Identify.
func (c *Customers) Identify(ctx context.Context, k *policy.APIKey) (*policy.APIKey, policy.Decision) {
	set := c.e.Rules.Load()
	req := policy.Request{User: k}
	d := policy.Decision{Allowed: true}
	if id := set.Policies.CustomerOf(&req); id != "" {
		found := c.find(ctx, id, func(context.Context, int) time.Duration { return verifyTimeout })
		c.denies(set, found, &req, false, &d)
	}
	return req.User, d
}

// Describe is stage 1 for reports and operator commands. It accepts the hash of an API key, keeps the
// attributes of a request without a key, uses no cache, and counts nothing.
func (c *Customers) Describe(ctx context.Context, req *policy.Request) error {
	return c.describe(ctx, req, false)
}

// DescribeUsage is Describe, but ignores an invalid API key if the request selects a bucket without the
// key's owner. So the usage of a revoked key can still be read.
func (c *Customers) DescribeUsage(ctx context.Context, req *policy.Request) error {
	p, err := c.e.Rules.Load().Policies.Policy(req.Policy)
	if err == nil {
		_, err = p.AppendKey(nil, req)
	}
	return c.describe(ctx, req, err == nil)
}

func (c *Customers) describe(ctx context.Context, req *policy.Request, ignoreInvalid bool) error {
	set, find := c.e.Rules.Load().Policies, c.e.FindKey(ctx)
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
	id := set.CustomerOf(req)
	if id == "" {
		return nil
	}
	record, err := c.Record(ctx, id)
	req.ApplyCustomer(record)
	return err
}

// Denied returns how many requests stage 1 has denied: for their API key, for a suspension, and because
// the key or the record could not be read.
func (c *Customers) Denied() (invalidKey, suspended, unchecked uint64) {
	return c.e.apiKeys.denied.Load(), c.suspended.Load(), c.unchecked.Load() + c.e.apiKeys.unchecked.Load()
}

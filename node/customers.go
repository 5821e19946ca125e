package node

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/admin"
	"github.com/drossel-dev/drossel/node/internal/engine/identity"
	"github.com/drossel-dev/drossel/node/overview"
)

// Customers manages the customer records and API keys of a cluster. See policy.Customers. Changes apply
// at all reachable nodes within a second. Errors wrap policy.ErrInvalid or policy.ErrUnavailable. All
// methods are safe for concurrent use.
type Customers struct{ n *Node }

// Customers returns the customers of the node's cluster.
func (n *Node) Customers() Customers { return Customers{n} }

// Change creates, updates or removes records. Each change succeeds or
// fails independently, and the results are in their order. Concurrent changes of different fields of one
// record all apply.
func (c Customers) Change(ctx context.Context, changes ...policy.CustomerChange) []policy.CustomerResult {
	return c.n.admin.Customers.Change(ctx, changes)
}

// Get returns the record, API keys, usage, overrides and latest denials of a customer, who need not have
// a record. It consumes nothing.
func (c Customers) Get(ctx context.Context, id string) (overview.Customer, error) {
	view, err := c.n.views.customers.Get(ctx, id)
	if err == nil {
		c.n.history.AddTo(ctx, &view)
	}
	return view, err
}

// List returns a page of the records whose IDs start with q.Prefix.
func (c Customers) List(ctx context.Context, q policy.KeyQuery) (policy.CustomerPage, error) {
	return c.n.keyLimits.ListCustomers(ctx, q)
}

// Search finds the owner of an API key or of its hash, or else the customers whose ID contains text in any
// letter case. These need a record, an API key, an override or a recent denial. It also finds other keys
// that were recently denied. It asks all nodes, and waits about a second for them.
func (c Customers) Search(ctx context.Context, text string) (overview.Matches, error) {
	return c.n.views.search.Search(ctx, text)
}

// WithForce returns a context with which Customers.GenerateKey and Customers.RotateKey accept what they
// would refuse as a likely mistake.
func WithForce(ctx context.Context) context.Context { return admin.WithForce(ctx) }

// GenerateKey stores a new API key with the owner, name, addresses and expiry of k. The secret cannot be
// retrieved later. To list or revoke keys, use Node.ListAPIKeys and Node.SetAPIKeys. Without WithForce, it
// refuses a key without the user or tenant that identifies customers, or that every policy needs.
func (c Customers) GenerateKey(ctx context.Context, k policy.APIKey) (secret string, r policy.APIKeyResult) {
	return c.n.admin.APIKeys.Generate(ctx, k)
}

// UpdateKeys changes single fields of stored API keys, and returns the results in order. The error for a
// key that is not stored is policy.ErrUnknownAPIKey.
func (c Customers) UpdateKeys(ctx context.Context, changes ...policy.APIKeyChange) []policy.APIKeyResult {
	return c.n.admin.APIKeys.Update(ctx, changes)
}

// RotateKey replaces a stored API key by a new one with the same owner, tier, name, addresses and expiry.
// The old key works for grace, or is revoked at once if that is 0. What is counted or stored by API key
// stays with the old one. So without WithForce, it is refused if a quota or credits count by API key.
func (c Customers) RotateKey(
	ctx context.Context, hash policy.KeyHash, grace time.Duration,
) (secret string, r policy.APIKeyResult) {
	return c.n.admin.APIKeys.Rotate(ctx, hash, grace)
}

// Charge is Node.Check for the customer with the given ID, without their API key. req names a policy that
// counts by customer, and has no key. The tier is that of the customer's record, or else the attribute tier.
func (c Customers) Charge(ctx context.Context, id string, req policy.Request) (policy.Decision, error) {
	if err := identity.ActFor(c.n.Policies(), id, &req); err != nil {
		return policy.Decision{}, err
	}
	d, err := c.n.Check(ctx, req)
	if req.Refund {
		c.n.admin.Customers.RecordRefund(ctx, id, &req, &d, err)
	}
	return d, err
}

// Refund is Charge with Request.Refund. It also undoes a check that had one of the customer's API keys.
// Each call is audited.
func (c Customers) Refund(ctx context.Context, id string, req policy.Request) (policy.Decision, error) {
	req.Refund = true
	return c.Charge(ctx, id, req)
}

// Erase is Node.ForgetKey for a customer. If a part of it fails, the error wraps policy.ErrUnavailable, and
// the call can be repeated.
func (c Customers) Erase(ctx context.Context, id string) (ForgottenKeys, error) {
	return c.n.admin.Eraser.EraseCustomer(ctx, id)
}

// Identify returns k with the tier of its customer's record, for a caller that verifies keys itself. The
// decision is a denial if the customer is suspended, or if the record cannot be read within 2 s. The
// caller must not modify the result.
func (c Customers) Identify(ctx context.Context, k *policy.APIKey) (*policy.APIKey, policy.Decision) {
	e := c.n.engine
	req := policy.Request{User: k}
	d := policy.Decision{Allowed: true}
	e.Identity.Identify(ctx, identity.GatewayUser, e.Rules.Load(), &req, &d)
	return req.User, d
}

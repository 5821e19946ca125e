package api

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Request asks whether a key may spend a cost. See [policy.Request].
type Request = policy.Request

// A Decision is the answer to a Request. See [policy.Decision].
type Decision = policy.Decision

// Allow reports whether a request of cost 1 for a key may proceed now under the named policy, and consumes
// the cost if so. It never waits in a queue or for a pacer. Use Check if you need to know what remains or
// when to retry. The errors are those of Check.
func (c *Client) Allow(ctx context.Context, policyName, key string) (bool, error) {
	d, err := c.Check(ctx, Request{Policy: policyName, Key: key, NoWait: true})
	return d.Allowed, err
}

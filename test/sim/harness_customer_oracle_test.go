package sim

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// A customer is the oracle for a key whose limit is never reached and does not refill during a test. Its usage must
// equal what its callers were admitted, and every denial is that of a request that fits.
type customer struct {
	policy, key string

	admitted atomic.Int64 // checks, each of customerCost
	unknown  atomic.Int64 // checks that have failed
	local    atomic.Int64 // admitted from a lease or an allowance
	// Denials by a fallback, and all others.
	failedClosed, denied atomic.Int64
}

const customerCost = 2

func (c *customer) String() string { return fmt.Sprint(c.policy, "/", c.key) }

func (c *customer) request() policy.Request {
	return policy.Request{Policy: c.policy, Attributes: map[string]string{"k": c.key}, Cost: customerCost}
}

func (c *customer) record(d policy.Decision, err error) {
	switch {
	case err != nil:
		c.unknown.Add(1)
	case d.Allowed:
		c.admitted.Add(1)
		if d.DecidedBy == policy.Lease {
			c.local.Add(1)
		}
	case d.Degraded:
		c.failedClosed.Add(1)
	default:
		c.denied.Add(1)
	}
}

// overcharge returns how many checks more were charged than admitted. It is negative if usage was lost.
func (c *customer) overcharge(t testing.TB, at *node.Node) int64 {
	t.Helper()
	usage, err := at.Usage(context.Background(), policy.Request{Policy: c.policy, Key: c.key})
	if err != nil {
		t.Fatalf("%v: %v", c, err)
	}
	used, err := usage.Limits[0].Used.Int64()
	if err != nil {
		t.Fatalf("%v: %v", c, err)
	}
	return (used+customerCost-1)/customerCost - c.admitted.Load()
}

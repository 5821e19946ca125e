package e2e

import (
	"fmt"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestAllowances shows their reports, recalls and write-off in nodes that took seconds to start.
func TestAllowances(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const burst = 10_000
	c := newSlowCluster(t, `version: 1
policies:
  plan: {key: [tenant], limits: [{rate: 1/365d, burst: 10000}]}
  other: {key: [tenant], limits: [{rate: 1000/s}]}
`)
	c.start(0, 1, 2)
	var others []object
	for i := range 150 {
		others = append(others, object{"policy": "other", "key": fmt.Sprint(i)})
	}
	key, used := c.keyOf(2, "plan"), int64(0)
	useAllowance := func(node int) {
		c.poll("a check that an allowance decides", func() bool {
			c.checkBatch(node, others)
			used++
			return c.check(node, object{"policy": "plan", "key": key}).DecidedBy == "lease"
		})
	}
	useAllowance(0)
	c.awaitRemaining(2, "plan", key, burst-used)

	useAllowance(0)
	refund := c.check(1, object{"policy": "plan", "key": key, "cost": used - 1, "refund": true})
	if refund.Remaining != burst-1 {
		t.Errorf("after a refund of all but one: %+v", refund)
	}

	used = 1
	useAllowance(1)
	c.awaitRemaining(2, "plan", key, burst-used)
	c.nodes[1].kill(t)
	c.poll("the allowance of the killed node to be written off", func() bool {
		return c.check(2, object{"policy": "plan", "key": key, "cost": burst - used}).Allowed
	})
	if a := c.check(0, object{"policy": "plan", "key": key}); a.Allowed {
		t.Errorf("beyond the limit: %+v", a)
	}
}

// TestStandingAllowances shows their reports and reviews in nodes that took seconds to start.
func TestStandingAllowances(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	c := newSlowCluster(t, `version: 1
policies:
  visit: {key: [user], limits: [{rate: 60/min, burst: 10000}]}
`)
	c.start(0, 1, 2)
	visitors := 0
	c.poll("a new key that needs no message", func() bool {
		visitors++
		return c.check(0, object{"policy": "visit", "key": fmt.Sprint(visitors)}).DecidedBy == "lease"
	})
	key := fmt.Sprint(visitors)
	if a := c.check(1, object{"policy": "visit", "key": key, "cost": 5000}); a.Remaining > 5000 {
		t.Errorf("after a cost of 5,000: %+v", a)
	}
	if a := c.check(0, object{"policy": "visit", "key": key}); a.Remaining > 5100 {
		t.Errorf("the key is not listed: %+v", a)
	}
}

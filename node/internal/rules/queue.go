package rules

import (
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// QueueCounts count what the queues of one policy have done with the requests of this node.
type QueueCounts struct {
	Refused       [policy.BreakerByHand]atomic.Uint64 // by policy.Refusal
	Waits, Waited atomic.Uint64                       // requests, and µs
}

// Refuse counts a request that was refused.
func (c *QueueCounts) Refuse(why policy.Refusal) {
	if int(why) < len(c.Refused) {
		c.Refused[why].Add(1)
	}
}

// Wait counts a request that has waited.
func (c *QueueCounts) Wait(d time.Duration) {
	c.Waits.Add(1)
	c.Waited.Add(uint64(d.Microseconds()))
}

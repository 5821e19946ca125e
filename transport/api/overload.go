package api

import (
	"errors"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A burst is when a limit matters. If the client cannot keep up while the nodes work, it therefore
// denies, and does not apply a Fallback that may fail open.

var errOverloaded = errors.New("the client is overloaded")

// burstCalls is the number of concurrent reservations from which they may delay each other.
const burstCalls = 100

// overloaded returns the denial of a request that the client could not get decided in time.
func (c *Client) overloaded(policyName string) policy.Decision {
	if n := c.overloads.Add(1); n&(n-1) == 0 {
		c.outage.log.Warn("the rate limiter client is overloaded and denies requests; "+
			"run more instances, or raise MaxWaiting and Deadline", "denied", n)
	}
	return policy.Decision{
		DecidedBy: policy.Local, Refusal: policy.ClientOverloaded, Policy: policyName, RetryAfter: time.Second,
	}
}

// nodesAnswer reports whether a connected node has answered a call within the deadline.
func (c *Client) nodesAnswer() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.endpoints, func(e *endpoint) bool {
		return e.ready && time.Since(e.answeredAt) < c.cfg.Deadline
	})
}

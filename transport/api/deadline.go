package api

import (
	"slices"
	"time"
)

const (
	// defaultDeadline exceeds the nodes' deadline, so that a slow owner triggers the policy's
	// on_unreachable and not the client's Fallback.
	defaultDeadline = 300 * time.Millisecond
	// defaultDownDeadline keeps an outage of the limiter from slowing down every request.
	defaultDownDeadline = 20 * time.Millisecond
)

// deadline returns the timeout for a call that starts now.
func (c *Client) deadline() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.deadlineLocked(time.Now())
}

func (c *Client) deadlineLocked(now time.Time) time.Duration {
	if c.mayAnswerLocked(now) {
		return c.cfg.Deadline
	}
	return c.downDeadline
}

// mayAnswerLocked reports whether some node is not known to be down.
func (c *Client) mayAnswerLocked(now time.Time) bool {
	return slices.ContainsFunc(c.endpoints, func(e *endpoint) bool { return !e.isDown(now) }) ||
		len(c.endpoints) == 0 && now.Before(c.resolvedBy)
}

// isDown reports whether the endpoint has failed to connect or is backing off.
func (e *endpoint) isDown(now time.Time) bool {
	if !e.ready {
		return !now.Before(e.readyBy)
	}
	return e.backoff > 0 && now.Before(e.backoffUntil)
}

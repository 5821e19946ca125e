package api

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// asking is a check that waits for its answer. Whoever takes it out of the queue answers it.
type asking struct {
	recognized
	owner    uint16                  // the number of the endpoint that it should go to, or 0
	msg      *drosselv1.CheckRequest // shares nothing with the caller, who may have left
	size     int                     // in bytes, of it in a call
	until    time.Time               // the deadline of its call
	givesUp  time.Time               // when the caller stops waiting: earlier than until if every node is down
	sent     bucket.Instant          // by the clock of its holding
	refused  []*endpoint             // that would not decide it
	left     atomic.Bool             // whoever asked waits no more
	done     chan struct{}
	d        policy.Decision
	err      error
	deferral *deferral // if err is errDeferred
}

func (a *asking) answer(d policy.Decision, err error) {
	a.d, a.err = d, err
	close(a.done)
}

// ask has a request asked.
func (c *Client) ask(ctx context.Context, req *policy.Request, known recognized) (*asking, error) {
	n := c.counts.checks.Add(1)
	msg, err := message(req)
	size := 0
	if err == nil {
		size, err = sizeOf(msg)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		c.counts.errors.Add(1)
		return nil, err
	}
	now := time.Now()
	a := &asking{recognized: known, msg: msg, size: size, until: now.Add(c.cfg.Deadline), done: make(chan struct{})}
	if at, ok := ctx.Deadline(); ok && at.Before(a.until) {
		a.until = at
	}
	switch s := c.route(a, n, now); {
	case s.count >= leaseCount:
		c.hold(a, req, maxHoldings)
	case s.denied: // a flood of such keys leaves room for leases
		c.hold(a, req, maxHoldings/2)
	}
	if a.holding != nil {
		a.size += a.size + turnBytes
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.givesUp = now.Add(c.deadlineLocked(now)); a.until.Before(a.givesUp) {
		a.givesUp = a.until
	}
	switch {
	case c.closed:
		c.counts.errors.Add(1)
		return nil, errClosed
	case len(c.queue) >= c.cfg.MaxWaiting:
		c.sendLocked() // some wait no more, and nodes may be asked again
	}
	if len(c.queue) >= c.cfg.MaxWaiting {
		a.answer(policy.Decision{}, errUndecided)
		return a, nil
	}
	c.queue = append(c.queue, a)
	c.sendLocked()
	return a, nil
}

// errUndecided is the error of a check that no node has decided.
var errUndecided = errors.New("no node has decided")

// await waits for the answer until the deadline, and returns its error.
func (a *asking) await(ctx context.Context) error {
	late := time.NewTimer(time.Until(a.givesUp))
	defer late.Stop()
	err := errUndecided
	select {
	case <-a.done:
		err = a.err
	case <-ctx.Done():
		err = ctx.Err()
	case <-late.C:
		if ctx.Err() != nil { // which ends at the same time
			err = ctx.Err()
		}
	}
	a.left.Store(true)
	select {
	case <-a.done: // it was answered in time, with others that were not
		err = a.err
	default:
	}
	return err
}

// finish returns the decision of a check, given the error of await. A check that was deferred waits for its turn here.
func (c *Client) finish(ctx context.Context, a *asking, err error) (policy.Decision, error) {
	if errors.Is(err, errDeferred) {
		a.d, err = c.checkWaiting(ctx, a.msg, a.deferral)
	}
	switch {
	case err == nil:
		c.outage.answered()
		if c.cfg.Leases && !a.d.Allowed {
			c.keys.setDenied(a.hash)
		}
		return a.d, nil
	case !errors.Is(err, errUndecided):
		c.counts.errors.Add(1)
		return policy.Decision{}, err
	case hasEnded(ctx): // the caller's deadline is no outage
		c.counts.errors.Add(1)
		return policy.Decision{}, ctx.Err()
	}
	c.outage.fellBack()
	return c.fallback(a.msg.GetPolicy())
}

// fallback decides what no node has decided. The policy is that which was named, if one was.
func (c *Client) fallback(named string) (policy.Decision, error) {
	c.counts.byRule.Add(1)
	switch c.cfg.Fallback {
	case FallbackAllow:
		return policy.Decision{Allowed: true, Degraded: true, DecidedBy: policy.Timeout, Policy: named}, nil
	case FallbackDeny:
		return policy.Decision{Degraded: true, DecidedBy: policy.Timeout, Policy: named, RetryAfter: time.Second}, nil
	}
	return policy.Decision{}, fmt.Errorf("%w: no node has decided within %v", policy.ErrUnavailable, c.cfg.Deadline)
}

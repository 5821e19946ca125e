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

// A pendingCheck is a check that is waiting for its result. The goroutine that removes it from the
// client's queue is responsible for completing it.
type pendingCheck struct {
	cacheLookup
	owner     uint16                  // number of the preferred endpoint, or 0
	msg       *drosselv1.CheckRequest // a deep copy, because the caller may return early
	size      int                     // encoded size within a batch, in bytes
	deadline  expiry                  // deadline of the RPC
	giveUpAt  expiry                  // when the caller stops waiting; before deadline if all nodes are down
	sentAt    bucket.Instant          // send time on the clock of its lease entry
	tried     []*endpoint             // endpoints that were tried without a decision
	inBurst   bool                    // a whole batch was ahead of it, or the process is too slow for its deadline
	wasShed   bool                    // a busy node has refused it
	lateAt    time.Time               // when half of its time is used up
	sentEarly atomic.Bool             // it left the queue before lateAt
	abandoned atomic.Bool             // the caller has stopped waiting
	done      chan struct{}
	decision  policy.Decision
	err       error
	deferral  *deferral // set if err is errDeferred
}

func (pc *pendingCheck) complete(d policy.Decision, err error) {
	pc.decision, pc.err = d, err
	close(pc.done)
}

// enqueue validates req and queues it for the next batch. If the queue is full, the returned check
// is already completed.
func (c *Client) enqueue(
	ctx context.Context, req *policy.Request, lookup cacheLookup, canReserve bool,
) (*pendingCheck, error) {
	n := c.counts.checks.Add(1)
	msg, err := requestToProto(req)
	size := 0
	if err == nil {
		msg.CanReserve = canReserve
		size, err = sizeInBatch(msg)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		c.counts.errors.Add(1)
		return nil, err
	}
	now := time.Now()
	pc := &pendingCheck{
		cacheLookup: lookup, msg: msg, size: size, deadline: c.timeout.from(ctx, now), done: make(chan struct{}),
	}
	if req.Refund {
		c.denials.forget(pc.hash, req)
	}
	pc.lateAt = now.Add(pc.deadline.at(c.slack(now)).Sub(now) / 2)
	switch s := c.route(pc, n, now); {
	case s.count >= leaseCount:
		c.addLeaseEntry(pc, req, maxLeaseEntries)
	case s.denied: // half the cache, so that a flood of denied keys leaves room for leases
		c.addLeaseEntry(pc, req, maxLeaseEntries/2)
	}
	if pc.entry != nil {
		pc.size += pc.size + piggybackBytes
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	pc.giveUpAt = c.deadlineLocked(now).from(ctx, now)
	if pc.giveUpAt.due.After(pc.deadline.due) {
		pc.deadline = pc.giveUpAt
	}
	switch {
	case c.closed:
		c.counts.errors.Add(1)
		return nil, errClosed
	case !req.Refund && c.skipsWaitLocked(now):
		pc.complete(policy.Decision{}, errUndecided)
		return pc, nil
	case len(c.queue) >= c.cfg.MaxWaiting:
		c.sendLocked() // drops abandoned checks, and retries endpoints whose backoff has ended
	}
	if len(c.queue) >= c.cfg.MaxWaiting {
		reason := errUndecided
		if c.mayAnswerLocked(now) {
			reason = errOverloaded
		}
		pc.complete(policy.Decision{}, reason)
		return pc, nil
	}
	pc.inBurst = len(c.queue) >= MaxBatch || c.lag.slack(now) > c.cfg.Deadline+c.timeout.maxSlack
	c.queue = append(c.queue, pc)
	c.sendLocked()
	return pc, nil
}

// errUndecided means that no node decided a check, so the Fallback applies.
var errUndecided = errors.New("no node answered")

// errRefundUnconfirmed replaces the Fallback for a refund.
var errRefundUnconfirmed = fmt.Errorf("%w: no node has confirmed the refund; it is safe to repeat if it has an ID: %w",
	policy.ErrUnavailable, context.DeadlineExceeded)

// await blocks until the check completes, times out or ctx is done, and returns its error.
func (pc *pendingCheck) await(ctx context.Context, p *lagTracker) error {
	timer := time.NewTimer(time.Until(pc.giveUpAt.due))
	defer timer.Stop()
	err := errUndecided
	select {
	case <-pc.done:
		err = pc.err
	case <-ctx.Done():
		err = ctx.Err()
	case <-timer.C:
		pc.awaitSlack(ctx, p)
		if ctx.Err() != nil { // ctx may have the same deadline
			err = ctx.Err()
		}
	}
	pc.abandoned.Store(true)
	select {
	case <-pc.done: // prefer a result that is ready, e.g. if an earlier check of a batch used up the time
		err = pc.err
	default:
	}
	return err
}

// awaitSlack blocks a check that is due for as long as its timeout is extended.
func (pc *pendingCheck) awaitSlack(ctx context.Context, p *lagTracker) {
	ctx, cancel := p.until(ctx, pc.giveUpAt)
	defer cancel()
	select {
	case <-pc.done:
	case <-ctx.Done():
	}
}

// finish returns the decision for a check, given the error from await. It applies the Fallback if
// no node decided. A deferred check is resent here and blocks while it is queued at the node.
func (c *Client) finish(
	ctx context.Context, pc *pendingCheck, req *policy.Request, err error,
) (policy.Decision, error) {
	if errors.Is(err, errDeferred) {
		pc.msg.CanReserve = false // it must not be deferred again
		pc.decision, err = c.checkWaiting(ctx, pc.msg, pc.deferral)
	}
	switch {
	case err == nil:
		c.outage.recordSuccess()
		c.denials.record(pc.hash, req, &pc.decision)
		if c.cfg.Leases && !pc.decision.Allowed {
			c.hints.setDenied(pc.hash)
		}
		return pc.decision, nil
	case pc.msg.GetRefund() && (errors.Is(err, errOverloaded) || errors.Is(err, errUndecided)):
		c.counts.errors.Add(1)
		return policy.Decision{}, errRefundUnconfirmed
	case errors.Is(err, errOverloaded):
		return c.undecided(pc.hash, req, true)
	case !errors.Is(err, errUndecided):
		c.counts.errors.Add(1)
		return policy.Decision{}, err
	case isDone(ctx): // the caller's own deadline is not an outage
		c.counts.errors.Add(1)
		return policy.Decision{}, ctx.Err()
	}
	return c.undecided(pc.hash, req, pc.inBurst && !pc.sentEarly.Load() && c.nodesAnswer())
}

// undecided returns the result for a request that no node has decided. inBacklog means that it has waited behind
// other requests of this client.
func (c *Client) undecided(hash uint64, req *policy.Request, inBacklog bool) (policy.Decision, error) {
	isOverloaded := inBacklog && c.isBottleneck()
	if !isOverloaded {
		c.outage.recordFallback()
	}
	if d, ok := c.denials.recall(hash, req); ok {
		c.counts.byFallback.Add(1)
		return d, nil
	}
	if isOverloaded {
		return c.overloaded(req.Policy), nil
	}
	return c.fallback(req.Policy)
}

// fallback returns the result of the configured Fallback. policyName is the policy that the request
// named, if any.
func (c *Client) fallback(policyName string) (policy.Decision, error) {
	c.counts.byFallback.Add(1)
	switch c.cfg.Fallback {
	case FallbackAllow:
		return policy.Decision{Allowed: true, Degraded: true, DecidedBy: policy.Timeout, Policy: policyName}, nil
	case FallbackDeny:
		return policy.Decision{Degraded: true, DecidedBy: policy.Timeout, Policy: policyName, RetryAfter: time.Second}, nil
	}
	return policy.Decision{}, fmt.Errorf("%w: no node answered within %v", policy.ErrUnavailable, c.cfg.Deadline)
}

package pace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/backlog"
)

// burstJitter delays retries. Without turns, the process nearest to the cluster would win each of them.
const burstJitter = 50 * time.Millisecond

// A queueKey includes the attributes, because a policy's queue may order requests by them.
type queueKey struct {
	dest, attributes string
	spaced           bool // depends on the cost
}

// A queue is a backlog with its latest bad answers, which explain the failure of calls that never asked.
type queue struct {
	*backlog.Backlog
	denial LimitedError
	outage error
}

// A result is what a check has found.
type result struct {
	outcome backlog.Outcome
	wait    time.Duration
	denial  *LimitedError
	outage  error
}

// waitInBacklog does what the backlog says, until the attempt is in a final state.
func (c *call) waitInBacklog(ctx context.Context) error {
	woken := make(chan struct{}, 1)
	attempt := c.times
	c.attempt = &attempt
	attempt.Wake = func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	}
	key := queueKey{c.admission.Key, fmt.Sprint(c.admission.Attributes), c.rate.Spaced}
	q := c.join(key, &attempt)
	defer c.leave(ctx, key, q, &attempt)
	for ctx.Err() == nil {
		c.mu.Lock()
		q.Tick(&attempt, c.now())
		seen := attempt
		denial := q.denial
		outage := q.outage
		c.mu.Unlock()
		switch seen.State {
		case backlog.Unchecked:
			return c.OnError(ctx, outage)
		case backlog.Undecided:
			return checkError(outage)
		case backlog.Limited:
			denial.Decision.RetryAfter = seen.RetryAfter
			return &denial
		case backlog.Queued, backlog.Waiting:
			select {
			case <-time.After(seen.WakeAt - c.now()):
			case <-woken:
			case <-ctx.Done():
			}
		default:
			a, err := c.check(ctx, q, seen.State)
			if err != nil || c.report(q, &attempt, a) == backlog.Sent {
				return err
			}
			if c.rate.hasBudget() { // a call that was admitted too late asks again
				c.refundUnsent(ctx)
			}
			c.isCharged = false
		}
	}
	return contextError(ctx)
}

func (c *call) join(key queueKey, attempt *backlog.Call) *queue {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.queues[key]
	if q == nil {
		q = &queue{Backlog: backlog.New(c.rate.Rate, &c.timing)}
		q.denial.Decision.Policy = c.Policy
		if c.Rate != "" {
			q.denial.Decision.LimitName = "inline"
		}
		c.queues[key] = q
	}
	q.Add(attempt, c.now())
	return q
}

func (c *call) report(q *queue, attempt *backlog.Call, a result) backlog.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.denial != nil {
		q.denial = *a.denial
	} else if attempt.State == backlog.Probing { // a pause is over
		q.denial = LimitedError{Decision: policy.Decision{Policy: c.Policy, LimitName: "inline"}}
	}
	q.outage = cmp.Or(a.outage, q.outage)
	q.Answer(attempt, a.outcome, a.wait, c.now())
	return attempt.State
}

func (c *call) leave(ctx context.Context, key queueKey, q *queue, attempt *backlog.Call) {
	c.mu.Lock()
	if ctx.Err() != nil {
		attempt.End(true, c.now())
	}
	q.Leave(attempt, c.now())
	if q.IsEmpty() && c.queues[key] == q {
		delete(c.queues, key)
	}
	c.mu.Unlock()
	if attempt.Refund > 0 {
		req := c.turn()
		req.Cost = attempt.Refund
		req.Refund = true
		_, _ = c.Limiter.Check(context.WithoutCancel(ctx), req) // a failed refund only leaves a gap
	}
}

func (c *call) turn() policy.Request {
	req := c.admission
	req.Key += turnSuffix
	req.Limit = c.rate.pacer(c.left())
	req.Longer = nil
	return req
}

// check makes the check that a state asks for. An error ends the call.
func (c *call) check(ctx context.Context, q *queue, s backlog.State) (result, error) {
	if c.Rate == "" {
		return c.checkPolicy(ctx)
	}
	if until := c.gate.pausedUntil(c.admission.Key, time.Now()); !until.IsZero() {
		return result{outcome: backlog.Paused, wait: time.Until(until), denial: &LimitedError{ByServer: true}}, nil
	}
	req := c.admission
	if s == backlog.Booking {
		req = c.turn()
	}
	if s == backlog.Probing {
		req.CheckOnly = true
		req.Phase = policy.Admission // it needs no list of limits
	}
	c.chargedAt = c.now()
	d, err := c.checkExactly(ctx, req)
	switch {
	case err != nil && ctx.Err() != nil:
		return result{}, contextError(ctx)
	case err != nil && c.OnError != nil:
		return result{outcome: backlog.Bypass, outage: err}, nil
	case errors.Is(err, policy.ErrUnavailable):
		return result{outcome: backlog.Outage, outage: err}, nil
	case err != nil:
		return result{}, checkError(err)
	case d.Allowed:
		c.isCharged = s == backlog.Admitting
		return result{outcome: backlog.Allowed, wait: d.RetryAfter}, nil
	case d.Never:
		return result{}, &LimitedError{Decision: d}
	}
	a := result{outcome: backlog.Denied, wait: max(d.RetryAfter, time.Millisecond), denial: &LimitedError{Decision: d}}
	if d.Refusal == policy.Paused {
		a.outcome = backlog.Paused
	}
	if s == backlog.Booking {
		a.wait = max(a.wait, d.ResetAfter) // when all earlier turns have passed
	} else if s == backlog.Admitting && c.keepRoom(ctx, q, a) {
		a.outcome = backlog.Denied // so that it asks when the pause ends, without a probe or jitter
	} else if s == backlog.Admitting && a.outcome == backlog.Denied && c.rate.isBudget(d.Window) {
		c.mu.Lock()
		defer c.mu.Unlock()
		a.wait = q.RetryDelay(c.attempt, a.wait, d.Window, c.now())
	} else if c.needsJitter(a.outcome) && a.wait < c.left()-burstJitter {
		a.wait += rand.N(burstJitter)
	}
	return a, nil
}

// needsJitter includes a pause that may be another call's keepRoom, because that call must ask first.
func (c *call) needsJitter(o backlog.Outcome) bool {
	return !c.rate.Spaced || (o == backlog.Paused && !c.rate.hasOnlyTurns())
}

// keepRoom pauses the key for a denied call that smaller ones crowd out. It reports whether the call has a pause
// of its own.
func (c *call) keepRoom(ctx context.Context, q *queue, a result) bool {
	if c.rate.hasOnlyTurns() { // its turn makes room
		return false
	}
	c.mu.Lock()
	ownsPause := c.attempt.OwnsPause(a.wait, c.now())
	isCrowdedOut := a.outcome == backlog.Denied && q.IsCrowdedOut(c.attempt, a.wait, c.now())
	c.mu.Unlock()
	if ownsPause || !isCrowdedOut {
		return ownsPause
	}
	req := c.admission
	req.Cost = 0
	if _, err := c.Limiter.(pauser).Pause(ctx, req, min(a.wait, policy.MaxPause)); err != nil {
		return false // the next denial tries again
	}
	c.attempt.PausesUntil = c.now() + a.wait
	return true
}

func (c *call) checkPolicy(ctx context.Context) (result, error) {
	c.mu.Lock()
	deadline := time.Now().Add(c.timing.QueueTime(c.attempt, c.now()))
	c.mu.Unlock()
	err := c.waitForPolicy(ctx, deadline)
	if denial, ok := errors.AsType[*LimitedError](err); ok && !denial.Decision.Never {
		return result{outcome: backlog.Denied, wait: max(denial.Decision.RetryAfter, minWait), denial: denial}, nil
	}
	return result{outcome: backlog.Allowed}, err
}

// checkExactly is Limiter.Check, but the answer of a fallback is an error, because it may exceed the rate.
func (o *Options) checkExactly(ctx context.Context, req policy.Request) (policy.Decision, error) {
	d, err := o.Limiter.Check(ctx, req)
	if err == nil && (d.Degraded || d.Refusal == policy.ClientOverloaded) && d.Refusal != policy.Paused {
		err = fmt.Errorf("%w: the node that counts the rate has not answered", policy.ErrUnavailable)
	}
	return d, err
}

func checkError(err error) error {
	return fmt.Errorf("request not sent: could not check the client-side limit: %w", err)
}

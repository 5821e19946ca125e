package pace

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/sleep"
)

// Options.Rate is enforced by two inline limits. A pacer hands out evenly spaced turns in the order of
// arrival. When its turn has come, a request is checked against a sliding window, which is also what a
// pause applies to. So neither a late wake-up nor a turn from before a pause can exceed the rate.
//
// The Node.js and Python clients share these buckets, so they must derive the same keys and limits.

const (
	// The limits are longer than the rate's period by these percentages of at most maxStretched, because
	// requests take different times to reach the server.
	windowMargin = 7
	turnMargin   = 8
	maxStretched = 20 * time.Second
	turnSuffix   = " (turns)"

	// A request that is this percentage late, as after a stall of its process, takes one more turn if it
	// can. Otherwise all that were due meanwhile would be sent in a burst, and without a margin.
	staleMargin = 5

	outagePoll    = 250 * time.Millisecond
	reportTimeout = 5 * time.Second
)

type pauser interface {
	Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error)
}

func (o *Options) shares() bool { return o.Rate != "" || o.SharePauses }

// fleetChecks returns the checks of a request to dest. Without a Rate, there is no turn.
func (o *Options) fleetChecks(ctx context.Context, dest string) (admission, turn policy.Request, err error) {
	if _, ok := o.Limiter.(pauser); !ok || o.Policy == "" {
		return admission, turn, fmt.Errorf(
			"%w: Rate and SharePauses need a Policy, and a Limiter that has Pause, such as an api.Client", policy.ErrInvalid)
	}
	admission = policy.Request{Policy: o.Policy, Key: dest}
	if o.Rate == "" {
		if o.Attributes != nil {
			admission.Attributes = o.Attributes(ctx)
		}
		return admission, turn, nil
	}
	rate, err := policy.ParseRate(o.Rate)
	if err != nil || rate.Count == 0 {
		return admission, turn, fmt.Errorf("%w: Rate is %q, want one such as 20/s or 100/10min", policy.ErrInvalid, o.Rate)
	}
	percent := min(rate.Per, maxStretched) / 100
	admission.Limit = &bucket.Limit{
		Algorithm: bucket.SlidingWindow, Count: rate.Count, Burst: rate.Count, Per: rate.Per + windowMargin*percent,
	}
	turn = policy.Request{Policy: o.Policy, Key: dest + turnSuffix, Limit: &bucket.Limit{
		Algorithm: bucket.Pacer, Count: rate.Count, Per: rate.Per + turnMargin*percent, MaxWait: policy.AnyWait,
	}}
	return admission, turn, nil
}

// waitForRate is waitToSend for Options.Rate.
func (o *Options) waitForRate(ctx context.Context, g *gate, admission, turn policy.Request, deadline time.Time) error {
	dest := admission.Key
	margin := min(admission.Limit.Per, maxStretched) / 100 * staleMargin
	var due time.Time
	var roundTrip time.Duration
	missed := false // it has given up a turn
	isLate := func(after time.Duration) bool {
		return !missed && time.Since(due) > after && admission.Limit.Per < time.Until(deadline)
	}
	for hasTurn := false; ; {
		if !g.pausedUntil(dest, time.Now()).IsZero() {
			hasTurn = false
		}
		if err := awaitResume(ctx, g, dest, deadline); err != nil {
			return err
		}
		if hasTurn && isLate(margin) {
			missed = true
			hasTurn = false
		}
		req := admission
		if !hasTurn {
			req = within(turn, time.Until(deadline))
		}
		asked := time.Now()
		d, err := o.checkExactly(ctx, req)
		wait := d.RetryAfter
		switch {
		case err != nil && o.OnError != nil && ctx.Err() == nil:
			return o.OnError(ctx, err)
		case err != nil:
			if err := o.awaitLimiter(ctx, req, deadline, err); err != nil {
				return err
			}
			hasTurn = false
			continue
		case d.Allowed && hasTurn && isLate(margin+roundTrip):
			missed = true
			hasTurn = false
			continue
		case d.Allowed && hasTurn:
			return nil
		case d.Allowed:
			hasTurn = true
			roundTrip = time.Since(asked)
			due = time.Now().Add(wait)
		case missed && !hasTurn: // the window alone keeps the rate
			hasTurn = true
			continue
		case !hasTurn:
			d.RetryAfter = max(d.ResetAfter, wait) // when all earlier turns have passed
		case d.Refusal == policy.Paused:
			hasTurn = false
		}
		if !d.Allowed && (d.Never || d.RetryAfter > time.Until(deadline)) {
			return &LimitedError{Decision: d}
		}
		if sleep.For(ctx, wait) != nil {
			if d.Allowed {
				req.Refund = true
				_, _ = o.Limiter.Check(context.WithoutCancel(ctx), req) // a failed refund only leaves a gap
			}
			return contextError(ctx)
		}
	}
}

// within returns a check that takes a turn only if it comes in time.
func within(turn policy.Request, left time.Duration) policy.Request {
	l := *turn.Limit
	l.Burst = int64(min(float64(max(left, 0))/float64(l.Per)*float64(l.Count), bucket.MaxTokens))
	turn.Limit = &l
	return turn
}

// checkExactly is Limiter.Check, but the answer of a fallback is an error, because it may exceed the rate.
func (o *Options) checkExactly(ctx context.Context, req policy.Request) (policy.Decision, error) {
	d, err := o.Limiter.Check(ctx, req)
	if err == nil && (d.Degraded || d.Refusal == policy.ClientOverloaded) && d.Refusal != policy.Paused {
		err = fmt.Errorf("%w: the node that counts the rate has not answered", policy.ErrUnavailable)
	}
	return d, err
}

// awaitLimiter waits until Limiter decides req again, after it has failed with err.
func (o *Options) awaitLimiter(ctx context.Context, req policy.Request, deadline time.Time, err error) error {
	req.CheckOnly = true // what a fallback admits is charged later
	for err != nil {
		if ctx.Err() == nil && (!errors.Is(err, policy.ErrUnavailable) || time.Until(deadline) < outagePoll) {
			return fmt.Errorf("request not sent: could not check the client-side limit: %w", err)
		}
		if sleep.For(ctx, outagePoll) != nil {
			return contextError(ctx)
		}
		_, err = o.checkExactly(ctx, req)
	}
	return nil
}

// pause obeys a server's request to wait, and returns when that ends.
func (o *Options) pause(ctx context.Context, g *gate, dest string, wait time.Duration) (resumeAt time.Time) {
	now := time.Now()
	wait = o.clampPause(wait)
	resumeAt = now.Add(wait)
	if o.Rate == "" { // with a Rate, only Limiter remembers the pause, so that a reset lifts it
		g.pause(dest, resumeAt, now)
	}
	if !o.shares() {
		return resumeAt
	}
	req, _, _ := o.fleetChecks(ctx, dest) // waitToSend has reported the error
	reported := make(chan struct{})
	go func() { // the others need the pause even if this request is cancelled
		defer close(reported)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
		defer cancel()
		if _, err := o.Limiter.(pauser).Pause(ctx, req, min(wait, policy.MaxPause)); err != nil {
			g.pause(dest, resumeAt, now)
			slog.WarnContext(ctx, "drossel: a server has asked for a pause, which only this process obeys",
				"policy", o.Policy, "error", err)
		}
	}()
	select {
	case <-reported:
	case <-ctx.Done():
	}
	return resumeAt
}

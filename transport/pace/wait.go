package pace

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/sleep"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// waitToSend blocks until a request may be sent to dest, but not past deadline. If the request must
// not be sent, it returns a *LimitedError, an error of Limiter, or an error that wraps that of ctx.
func (o *Options) waitToSend(ctx context.Context, g *gate, dest string, deadline time.Time) error {
	if o.shares() {
		admission, turn, err := o.fleetChecks(ctx, dest)
		if err != nil {
			return err
		}
		if o.Rate != "" {
			return o.waitForRate(ctx, g, admission, turn, deadline)
		}
	}
	if err := awaitResume(ctx, g, dest, deadline); err != nil || o.Limiter == nil {
		return err
	}
	req := policy.Request{Policy: o.Policy, Key: dest}
	if o.Attributes != nil {
		req.Attributes = o.Attributes(ctx)
	}
	for {
		chargedAt, wait, err := o.acquire(ctx, req, deadline)
		if err == nil {
			err = awaitTurn(ctx, g, dest, wait)
		}
		if err != nil && !chargedAt.IsZero() {
			refund := req
			refund.Refund, refund.Ago = true, time.Since(chargedAt)
			_, _ = o.Limiter.Check(context.WithoutCancel(ctx), refund) // a failed refund only admits less later
		}
		if !errors.Is(err, errPaused) {
			return err
		}
		if err := awaitResume(ctx, g, dest, deadline); err != nil {
			return err
		}
	}
}

// errPaused means that the server has asked for a pause since Limiter was called. The request needs a
// new turn after the pause, or all requests admitted during it would be sent at once.
var errPaused = errors.New("the server has asked for a pause")

// awaitTurn sleeps for a pacer's delay. It returns errPaused as soon as dest is paused, so that all
// turns are refunded before new ones are taken.
func awaitTurn(ctx context.Context, g *gate, dest string, wait time.Duration) error {
	for turn := time.Now().Add(wait); ; {
		paused, now := g.nextPause(), time.Now()
		switch {
		case ctx.Err() != nil:
			return contextError(ctx)
		case !g.pausedUntil(dest, now).IsZero():
			return errPaused
		case !now.Before(turn):
			return nil
		}
		select {
		case <-time.After(turn.Sub(now)):
		case <-paused:
		case <-ctx.Done():
		}
	}
}

// awaitResume waits until dest is not paused.
func awaitResume(ctx context.Context, g *gate, dest string, deadline time.Time) error {
	for {
		if ctx.Err() != nil {
			return contextError(ctx)
		}
		now := time.Now()
		resumeAt := g.pausedUntil(dest, now)
		if resumeAt.IsZero() {
			return nil
		}
		wait := resumeAt.Sub(now)
		if resumeAt.After(deadline) {
			return &LimitedError{Decision: policy.Decision{RetryAfter: wait}, ByServer: true}
		}
		if sleep.For(ctx, jitter(wait, deadline.Sub(now), rand.Float64())) != nil {
			return contextError(ctx)
		}
	}
}

// acquire waits until Limiter allows the request, and returns the delay that a pacer imposes.
// chargedAt is when the request was charged, even if it cannot wait that long. It is zero after a
// fallback, which may not have charged anything.
func (o *Options) acquire(
	ctx context.Context, req policy.Request, deadline time.Time,
) (chargedAt time.Time, wait time.Duration, err error) {
	for {
		start := time.Now()
		req.MaxWait = min(max(0, deadline.Sub(start)), policy.AnyWait)
		d, err := o.Limiter.Check(ctx, req)
		err = undecided.Err(&d, err)
		if err == nil && d.Allowed && !d.Degraded {
			chargedAt = start.Add(d.Waited)
		}
		budget := max(time.Until(deadline), 0)
		switch {
		case err != nil && ctx.Err() != nil:
			return chargedAt, 0, contextError(ctx)
		case err != nil:
			if err := o.onError(ctx, err); err != nil {
				return chargedAt, 0, fmt.Errorf("request not sent: could not check the client-side limit: %w", err)
			}
			return chargedAt, 0, nil
		case d.Wait() > budget, d.DenyIfLate(ctx, time.Now):
			return chargedAt, 0, &LimitedError{Decision: d}
		case d.Allowed:
			return chargedAt, d.Wait(), nil // no jitter, since a pacer already spaces its turns
		}
		retry := max(d.RetryAfter, minWait)
		if d.Never || retry > budget {
			return chargedAt, 0, &LimitedError{Decision: d}
		}
		if sleep.For(ctx, jitter(retry, budget, rand.Float64())) != nil {
			return chargedAt, 0, contextError(ctx)
		}
	}
}

func contextError(ctx context.Context) error {
	return fmt.Errorf("request not sent while waiting for its turn: %w", ctx.Err())
}

// minWait is the shortest wait after a denial, so that a delay of zero does not cause a busy loop.
const minWait = 100 * time.Millisecond

// jitter lengthens wait by up to a quarter, so that requests with the same wait do not all resume
// at once. random is in [0, 1). The result is at most budget, which must not be less than wait.
func jitter(wait, budget time.Duration, random float64) time.Duration {
	return wait + min(time.Duration(float64(wait/4)*random), budget-wait)
}

package pace

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// turn waits until a request may go to a place, but not beyond last. It returns nil then, else why the request must not be sent: a
// *LimitedError, or an error that wraps the one of ctx.
func (o *Options) turn(ctx context.Context, g *gate, place string, last time.Time) error {
	if err := pass(ctx, g, place, last); err != nil || o.Limiter == nil {
		return err
	}
	req := policy.Request{Policy: o.Policy, Key: place}
	if o.Attributes != nil {
		req.Attributes = o.Attributes(ctx)
	}
	for {
		taken, wait, err := o.ask(ctx, req, last)
		if err == nil {
			err = awaitTurn(ctx, g, place, wait)
		}
		if err != nil && !taken.IsZero() {
			refund := req
			refund.Refund, refund.Ago = true, time.Since(taken)
			_, _ = o.Limiter.Check(context.WithoutCancel(ctx), refund) // a failure only admits less later
		}
		if !errors.Is(err, errPaused) {
			return err
		}
		if err := pass(ctx, g, place, last); err != nil {
			return err
		}
	}
}

// errPaused means that the server has asked for a pause since Limiter was asked. The request needs a
// new turn after the pause, or all that were admitted during it would be sent at once.
var errPaused = errors.New("the server has asked for a pause")

// awaitTurn sleeps until the turn at a pacer. It returns errPaused as soon as the place is closed, so
// that all turns are returned before new ones are taken.
func awaitTurn(ctx context.Context, g *gate, place string, wait time.Duration) error {
	for turn := time.Now().Add(wait); ; {
		closes, now := g.nextClose(), time.Now()
		switch {
		case ctx.Err() != nil:
			return ended(ctx)
		case !g.opens(place, now).IsZero():
			return errPaused
		case !now.Before(turn):
			return nil
		}
		select {
		case <-time.After(turn.Sub(now)):
		case <-closes:
		case <-ctx.Done():
		}
	}
}

// pass waits until a place is open.
func pass(ctx context.Context, g *gate, place string, last time.Time) error {
	for {
		if ctx.Err() != nil {
			return ended(ctx)
		}
		now := time.Now()
		opens := g.opens(place, now)
		if opens.IsZero() {
			return nil
		}
		wait := opens.Sub(now)
		if opens.After(last) {
			return &LimitedError{Decision: policy.Decision{RetryAfter: wait}, ByServer: true}
		}
		if err := sleep(ctx, spread(wait, last.Sub(now), rand.Float64())); err != nil {
			return err
		}
	}
}

// ask waits until Limiter admits a request, and returns how long a pacer delays it then. taken is when
// the request was charged, also if it cannot wait that long. It is zero after a fallback, which may
// not have charged anything.
func (o *Options) ask(
	ctx context.Context, req policy.Request, last time.Time,
) (taken time.Time, wait time.Duration, err error) {
	for {
		asked := time.Now()
		req.MaxWait = min(max(0, last.Sub(asked)), policy.AnyWait)
		d, err := o.Limiter.Check(ctx, req)
		err = undecided.Err(&d, err)
		if err == nil && d.Allowed && !d.Degraded {
			taken = asked.Add(d.Waited)
		}
		room := max(time.Until(last), 0)
		switch {
		case err != nil && ctx.Err() != nil:
			return taken, 0, ended(ctx)
		case err != nil:
			if err := o.onError(ctx, err); err != nil {
				return taken, 0, fmt.Errorf("request not sent, its own limit could not be checked: %w", err)
			}
			return taken, 0, nil
		case d.Wait() > room, d.DenyIfLate(ctx, time.Now):
			return taken, 0, &LimitedError{Decision: d}
		case d.Allowed:
			return taken, d.Wait(), nil // a pacer has spread its turns already
		}
		retry := max(d.RetryAfter, least)
		if d.Never || retry > room {
			return taken, 0, &LimitedError{Decision: d}
		}
		if err := sleep(ctx, spread(retry, room, rand.Float64())); err != nil {
			return taken, 0, err
		}
	}
}

// sleep waits for a while. The error says that ctx ended before.
func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ended(ctx)
	}
}

func ended(ctx context.Context) error {
	return fmt.Errorf("request not sent, it waited for its turn: %w", ctx.Err())
}

package api

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// byFallback is the id of what the Fallback has admitted without a reservation. No node makes one like it.
const byFallback = "fallback"

// defaultLife is that of policy.ReserveRequest.
const defaultLife = 30 * time.Second

// Reserve holds tokens for a request whose cost is not known yet, as a node does. It is repeated at other nodes until one has answered, and counts
// once: a request without an ID gets one. It blocks at most for the deadline, and then answers by the Fallback. What that admits has an id too, which
// only the methods of a Client take, and is booked nowhere. With a MaxWait it waits for its turn, as Check does.
//
// The errors of this and the other methods are those of Check. A call that is under way when ctx ends, or at its deadline, may count: what it has
// reserved ends by itself, and what it has begun stays booked.
func (c *Client) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	if r.ID == "" {
		r.ID = rand.Text()
	}
	in, err := reserveMessage(&r)
	if err != nil {
		c.counts.errors.Add(1)
		return policy.Reservation{}, err
	}
	instead := policy.Reservation{Decision: policy.Decision{Policy: r.Policy}, ID: byFallback, Costs: r.Costs, Life: r.Life}
	if instead.Life == 0 {
		instead.Life = defaultLife
	}
	made, err := c.reserve(ctx, in)
	return c.orFallback(made, err, instead)
}

// reserve asks for a reservation, and has it wait if a node defers it.
func (c *Client) reserve(ctx context.Context, in *drosselv1.ReserveRequest) (policy.Reservation, error) {
	type answer struct {
		made  policy.Reservation
		later *deferral
	}
	a, err := untilAnswered(ctx, c, c.deadline(), func(ctx context.Context, e *endpoint) (a answer, err error) {
		out, err := e.reservations.Reserve(ctx, in)
		if out.GetDeferred() != nil {
			a.later = newDeferral(e, out.GetDeferred())
		} else if err == nil {
			a.made, err = readReservation(out)
		}
		return a, err
	}, func(a answer) bool { return a.made.Allowed || a.later != nil })
	if a.later != nil {
		return c.reserveWaiting(ctx, in, a.later)
	}
	return a.made, err
}

// Begin says that the request is sent to its backend now, as at a node. If no node answers before the deadline the Fallback decides.
func (c *Client) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	instead := policy.Reservation{ID: id}
	if id == byFallback {
		return c.unreserved(instead)
	}
	in := &drosselv1.BeginRequest{Id: id, Established: policy.IsEstablished(ctx)}
	return c.decided(ctx, instead, func(ctx context.Context, e *endpoint) (*drosselv1.Reservation, error) {
		return e.reservations.Begin(ctx, in)
	})
}

// Extend reserves more, as a node does. If no node answers before the deadline the Fallback decides.
func (c *Client) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	instead := policy.Reservation{ID: id, Costs: to}
	if id == byFallback {
		return c.unreserved(instead)
	}
	in := &drosselv1.ExtendRequest{Id: id, Costs: maps.Clone(to)}
	return c.decided(ctx, instead, func(ctx context.Context, e *endpoint) (*drosselv1.Reservation, error) {
		return e.reservations.Extend(ctx, in)
	})
}

// Settle books what was used, for good, as a node does. It goes on until a node has answered, for SettleDeadline at most: the error wraps
// policy.ErrUnavailable then, and the call may be repeated later.
func (c *Client) Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	if id == byFallback {
		return policy.Settlement{Used: maps.Clone(used)}, nil
	}
	in := &drosselv1.SettleRequest{
		Id: id, Used: maps.Clone(used), Estimated: policy.IsEstimate(ctx),
		Failed: policy.HasFailure(ctx), Abandoned: policy.IsAbandoned(ctx),
	}
	if as := policy.ServedOf(ctx); as != (policy.Served{}) {
		in.Served = &drosselv1.Served{ // a string that is not UTF-8 would fail the whole call
			Model: strings.ToValidUTF8(as.Model, "\ufffd"), ServiceTier: strings.ToValidUTF8(as.ServiceTier, "\ufffd"),
			CacheRead: as.CacheRead, CacheWrite: as.CacheWrite, CacheWrite_1H: as.CacheWrite1h, PromptTokens: as.PromptTokens,
		}
	}
	return settled(ctx, c, func(ctx context.Context, e *endpoint) (policy.Settlement, error) {
		out, err := e.reservations.Settle(ctx, in)
		return policy.Settlement{Used: out.GetUsed(), Estimated: out.GetEstimated(), Repeated: out.GetRepeated()}, err
	})
}

// Cancel gives everything back, for good, as a node does. It goes on as Settle does.
func (c *Client) Cancel(ctx context.Context, id string) error {
	if id == byFallback {
		return nil
	}
	in := &drosselv1.CancelRequest{Id: id, Failed: policy.HasFailure(ctx), Abandoned: policy.IsAbandoned(ctx)}
	_, err := settled(ctx, c, func(ctx context.Context, e *endpoint) (struct{}, error) {
		_, err := e.reservations.Cancel(ctx, in)
		return struct{}{}, err
	})
	return err
}

// decided asks for a reservation until the deadline. If no node has decided by then the Fallback does; instead is what there is beside its decision.
func (c *Client) decided(
	ctx context.Context, instead policy.Reservation, ask func(context.Context, *endpoint) (*drosselv1.Reservation, error),
) (policy.Reservation, error) {
	r, err := untilAnswered(ctx, c, c.deadline(), func(ctx context.Context, e *endpoint) (policy.Reservation, error) {
		out, err := ask(ctx, e)
		if err != nil {
			return policy.Reservation{}, err
		}
		return readReservation(out)
	}, func(r policy.Reservation) bool { return r.Allowed })
	return c.orFallback(r, err, instead)
}

// orFallback returns what a node has answered, or what the Fallback says if none has.
func (c *Client) orFallback(r policy.Reservation, err error, instead policy.Reservation) (policy.Reservation, error) {
	switch {
	case errors.Is(err, errUndecided):
		c.outage.fellBack()
		return c.unreserved(instead)
	case err != nil:
		c.counts.errors.Add(1)
	default:
		c.outage.answered()
	}
	return r, err
}

// unreserved returns what the Fallback says.
func (c *Client) unreserved(r policy.Reservation) (policy.Reservation, error) {
	d, err := c.fallback(r.Policy)
	if err != nil || !d.Allowed {
		return policy.Reservation{Decision: d}, err
	}
	r.Decision, r.Costs = d, maps.Clone(r.Costs)
	return r, nil
}

// settled asks until SettleDeadline.
func settled[T any](ctx context.Context, c *Client, ask func(context.Context, *endpoint) (T, error)) (T, error) {
	out, err := untilAnswered(ctx, c, c.cfg.SettleDeadline, ask, func(T) bool { return true })
	if errors.Is(err, errUndecided) {
		err = fmt.Errorf("%w: %w: call it again later", policy.ErrUnavailable, err)
	}
	if err != nil {
		c.counts.errors.Add(1)
	}
	return out, err
}

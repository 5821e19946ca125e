package llm

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// reserve takes tokens for the call. They are held until Begin, so they come back if this process dies or
// a reply of the Limiter is lost.
func (c *call) reserve(ctx context.Context) *refusal {
	wanted := c.reservation()
	c.requestID = wanted.ID
	ratio := 1.0
	if wanted.ID == "" { // otherwise each attempt has to state the same costs, or it is charged again
		ratio = c.meter.ratios.of(c.asked.model)
	}
	if !c.asked.tokenless {
		c.input = c.asked.prompt.estimate(ratio)
	}
	if c.opt.CachedUnit != "" { // any part of the prompt may turn out to be cached
		c.input.least = 1
	}
	r, err := c.reserveWhatFits(ctx, wanted)
	err = undecided.Err(&r.Decision, err)
	reserved, late := r, false
	if err == nil && r.Allowed && r.ID != "" {
		c.id, c.reserved, c.booked = r.ID, r.Costs, r.Costs
		if r.DecidedBy != policy.Unknown {
			c.limits = append([]policy.Decision{r.Decision}, r.Limits...)
		}
		if late = r.DenyIfLate(ctx, time.Now); !late && await(ctx, r.Wait()) {
			r, err = c.lim.Begin(ctx, c.id)
			err = undecided.Err(&r.Decision, err)
		}
	}
	var no *refusal
	switch {
	case ctx.Err() != nil:
		no = &refusal{err: context.Cause(ctx)}
	case err != nil:
		no = c.meter.undecided(c, err)
	case !r.Allowed:
		c.meter.counters.denied.Add(1)
		inflight.Excuse(ctx)
		no = c.deny(r.Decision)
	}
	switch {
	case c.id == "":
	case late && c.requestID != "": // the next attempt gets this reservation again, unless it has expired
	case no == nil:
		c.place = inflight.Keep(c.lim, &reserved, func() { c.cut(ErrLost) }) // until it is settled
	default:
		c.meter.underway.enter(c)
		go func() {
			defer c.meter.underway.leave(c)
			c.ask(func(ctx context.Context) { _ = c.lim.Cancel(ctx, c.id) }) // if it fails, the hold expires
		}()
	}
	return no
}

// reservation returns the request to the Limiter, without costs.
func (c *call) reservation() policy.ReserveRequest {
	r := policy.ReserveRequest{Life: c.opt.life()}
	r.Policy = c.opt.Policy
	r.ReportLimits = c.meter.isGateway.Load() && len(c.opt.styles()) > 0
	r.MaxWait = inflight.MaxWait(c.opt.MaxWait)
	r.Attributes = map[string]string{"route": c.asked.route}
	if c.asked.model != "" {
		r.Attributes["model"] = c.asked.model
	}
	if c.opt.Attributes != nil {
		maps.Copy(r.Attributes, c.opt.Attributes(c.request))
	}
	if c.opt.ID != nil {
		r.ID = c.opt.ID(c.request)
	}
	return r
}

// reserveWhatFits reserves the estimated input. If that exceeds a whole limit, but the real prompt may
// not, it reserves the whole limit.
func (c *call) reserveWhatFits(ctx context.Context, wanted policy.ReserveRequest) (policy.Reservation, error) {
	const maxSteps = 4
	c.known = c.input.tokens
	for step := 1; ; step++ {
		r, err := c.reserveKnown(ctx, wanted)
		if err != nil || !c.isTooLarge(r.Decision) || c.known <= c.input.least {
			return r, err
		}
		isTokens := r.Unit == c.opt.inputUnit()
		switch {
		case isTokens && r.Limit < c.input.least:
			return r, nil
		case step >= maxSteps:
			c.known = c.input.least
		case isTokens && r.Limit < c.known:
			c.known = r.Limit
		default: // the limit is in money or weighted tokens, so its size in tokens is not known
			c.known = c.input.least + (c.known-c.input.least)/2
		}
	}
}

// isTooLarge reports whether a limit can never admit the prompt.
func (c *call) isTooLarge(d policy.Decision) bool {
	return !d.Allowed && d.Never && (d.Unit == c.opt.inputUnit() || d.Unit == policy.Price)
}

// A Limiter refuses costs in a unit that its policies do not know. These bits say which to leave out.
const (
	withoutOutput = 1 << iota
	withoutInput
)

// reserveKnown reserves c.known input tokens, and leaves out the units that the policies lack. These are
// remembered, so that the next call needs only one request.
func (c *call) reserveKnown(ctx context.Context, wanted policy.ReserveRequest) (policy.Reservation, error) {
	first := c.meter.without.Load()
	for without := first; ; without++ {
		wanted.Known, wanted.Costs = c.costs(without)
		r, err := c.lim.Reserve(ctx, wanted)
		if errors.Is(err, policy.ErrMismatch) && without != withoutInput|withoutOutput {
			continue
		}
		_, hasInput := r.Costs[c.opt.inputUnit()]
		_, hasOutput := r.Costs[c.opt.outputUnit()]
		switch {
		case hasInput && without&withoutInput != 0, hasOutput && without&withoutOutput != 0:
			c.meter.without.Store(0) // the policies have changed
		case err == nil && without != first:
			c.meter.without.Store(without)
		}
		return r, err
	}
}

// maxUnseen bounds the Limiter's estimate of the tokens that a request does not show.
const maxUnseen = 1_000_000

// costs returns what is reserved in full, and the upper bounds of what the Limiter estimates.
func (c *call) costs(without uint32) (known, most map[string]int64) {
	in, out := c.opt.inputUnit(), c.opt.outputUnit()
	output := int64(bucket.MaxTokens)
	if !c.asked.generates() {
		output = 0
	} else if c.asked.most > 0 && !c.opt.IgnoreMaxTokens {
		output = c.asked.most
	}
	most = make(map[string]int64, 2)
	if without&withoutInput == 0 {
		known = map[string]int64{in: c.known}
		if c.asked.prompt.isOpen {
			most[in] = c.known + maxUnseen
		} else if in == out {
			most[in] = c.known + min(output, maxUnseen)
		}
	}
	if without&withoutOutput == 0 && in != out && output < bucket.MaxTokens {
		most[out] = output
	}
	return known, most
}

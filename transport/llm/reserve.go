package llm

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/sleep"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// reserve reserves tokens for the call, waits for its turn and begins it. Until Begin the tokens
// are only held, so they are refunded if this process dies or a reply of the Limiter is lost.
func (c *call) reserve(ctx context.Context) *rejection {
	req := c.reservation()
	c.requestID = req.ID
	ratio := 1.0
	if req.ID == "" { // idempotent attempts must state the same costs, or they are charged again
		ratio = c.meter.ratios.of(c.parsed.model)
	}
	if !c.parsed.tokenless {
		c.input = c.parsed.prompt.estimate(ratio)
	}
	if c.opt.CachedUnit != "" { // any part of the prompt may turn out to be cached
		c.input.lowerBound = 1
	}
	r, err := c.reserveWhatFits(ctx, req)
	err = undecided.Err(&r.Decision, err)
	reserved, late := r, false
	if err == nil && r.Allowed && r.ID != "" {
		c.id = r.ID
		c.reserved = r.Costs
		c.extended = r.Costs
		if r.DecidedBy != policy.Unknown {
			c.limits = append([]policy.Decision{r.Decision}, r.Limits...)
		}
		if late = r.DenyIfLate(ctx, time.Now); !late && sleep.For(ctx, r.Wait()) == nil {
			r, err = c.lim.Begin(ctx, c.id)
			err = undecided.Err(&r.Decision, err)
		}
	}
	var rejected *rejection
	switch {
	case ctx.Err() != nil:
		rejected = &rejection{err: context.Cause(ctx)}
	case err != nil:
		rejected = c.meter.undecided(c, err)
	case !r.Allowed:
		c.meter.counters.denied.Add(1)
		inflight.Excuse(ctx)
		rejected = c.deny(r.Decision)
	}
	switch {
	case c.id == "": // nothing was reserved
	case late && c.requestID != "": // the next attempt gets this reservation again, unless it has expired
	case rejected == nil:
		c.slot = inflight.Hold(c.lim, &reserved, func() { c.abort(ErrLost) }) // until it is settled
	default: // rejected after reserving, so refund in the background
		c.meter.active.add(c)
		go func() {
			defer c.meter.active.remove(c)
			c.detached(func(ctx context.Context) { _ = c.lim.Cancel(ctx, c.id) }) // if it fails, the hold expires
		}()
	}
	return rejected
}

// reservation returns the request to the Limiter, without costs.
func (c *call) reservation() policy.ReserveRequest {
	r := policy.ReserveRequest{Life: c.opt.life()}
	r.Policy = c.opt.Policy
	r.ReportLimits = c.meter.isGateway.Load() && len(c.opt.styles()) > 0
	r.MaxWait = inflight.MaxWait(c.opt.MaxWait)
	r.Attributes = map[string]string{"route": c.parsed.route}
	if c.parsed.model != "" {
		r.Attributes["model"] = c.parsed.model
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
func (c *call) reserveWhatFits(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	const maxSteps = 4
	c.known = c.input.tokens
	for step := 1; ; step++ {
		r, err := c.reserveKnown(ctx, req)
		if err != nil || !c.isTooLarge(r.Decision) || c.known <= c.input.lowerBound {
			return r, err
		}
		isTokens := r.Unit == c.opt.inputUnit()
		switch {
		case isTokens && r.Limit < c.input.lowerBound:
			return r, nil
		case step >= maxSteps:
			c.known = c.input.lowerBound
		case isTokens && r.Limit < c.known:
			c.known = r.Limit
		default: // the limit is in money or weighted tokens, so its size in tokens is not known
			c.known = c.input.lowerBound + (c.known-c.input.lowerBound)/2
		}
	}
}

// isTooLarge reports whether a limit can never admit the prompt.
func (c *call) isTooLarge(d policy.Decision) bool {
	return !d.Allowed && d.Never && (d.Unit == c.opt.inputUnit() || d.Unit == policy.Price)
}

// A Limiter rejects costs in a unit that its policies do not count. These bits select the units to
// omit.
const (
	withoutOutput = 1 << iota
	withoutInput
)

// reserveKnown reserves c.known input tokens, omitting the units that the policies do not count. It
// finds those by trial and remembers them, so that the next call needs only one request.
func (c *call) reserveKnown(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	first := c.meter.omittedUnits.Load()
	for without := first; ; without++ {
		req.Known, req.Costs = c.costs(without)
		r, err := c.lim.Reserve(ctx, req)
		if errors.Is(err, policy.ErrMismatch) && without != withoutInput|withoutOutput {
			continue
		}
		_, hasInput := r.Costs[c.opt.inputUnit()]
		_, hasOutput := r.Costs[c.opt.outputUnit()]
		switch {
		case hasInput && without&withoutInput != 0, hasOutput && without&withoutOutput != 0:
			c.meter.omittedUnits.Store(0) // the policies have changed
		case err == nil && without != first:
			c.meter.omittedUnits.Store(without)
		}
		return r, err
	}
}

// maxUnseen bounds the Limiter's estimate of the tokens that a request does not show.
const maxUnseen = 1_000_000

// costs returns the amounts to reserve in full, and upper bounds for the amounts that the Limiter
// estimates.
func (c *call) costs(without uint32) (known, upperBounds map[string]int64) {
	in, out := c.opt.inputUnit(), c.opt.outputUnit()
	output := int64(bucket.MaxTokens)
	if !c.parsed.generates() {
		output = 0
	} else if c.parsed.maxOutput > 0 && !c.opt.IgnoreMaxTokens {
		output = c.parsed.maxOutput
	}
	upperBounds = make(map[string]int64, 2)
	if without&withoutInput == 0 {
		known = map[string]int64{in: c.known}
		if c.parsed.prompt.hasHiddenInput {
			upperBounds[in] = c.known + maxUnseen
		} else if in == out {
			upperBounds[in] = c.known + min(output, maxUnseen)
		}
	}
	if without&withoutOutput == 0 && in != out && output < bucket.MaxTokens {
		upperBounds[out] = output
	}
	return known, upperBounds
}

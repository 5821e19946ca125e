package llm

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/sleep"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// reserve reserves tokens for the call, waits for its turn and begins it. Until Begin the tokens
// are only held, so they are refunded if this process dies or a reply of the Limiter is lost.
func (c *call) reserve(ctx context.Context) *rejection {
	req := c.reservation()
	// A node in this process loses no reply. So unless calls wait for their turn, one step is as safe as two.
	_, isLocal := c.lim.(interface{ Policies() *policy.Set })
	req.Begin = isLocal && req.ID == "" && !c.meter.hasWaited.Load()
	c.requestID = req.ID
	c.tenant = tenantOf(req.Attributes)
	ratio := 1.0
	if req.ID == "" { // idempotent attempts must state the same costs, or they are charged again
		ratio = c.meter.ratios.of(c.parsed.model)
	}
	if !c.parsed.tokenless {
		c.input = c.parsed.prompt.estimate(ratio)
	}
	if c.opt.ReserveMaxTokens { // a hard budget gives no prompt the benefit of the doubt
		c.input.lowerBound = c.input.tokens
	} else if c.opt.CachedUnit != "" { // any part of the prompt may turn out to be cached
		c.input.lowerBound = 1
	}
	r, err := c.reserveWhatFits(ctx, req)
	if c.mayOmitKey(err) {
		req.SkipMissing = true // the policies that need no model still apply
		r, err = c.reserveWhatFits(ctx, req)
	}
	err = undecided.Err(&r.Decision, err)
	reserved, late := r, false
	if err == nil && r.Allowed && r.ID != "" {
		c.id = r.ID
		c.reserved = r.Costs
		c.extended = r.Costs
		c.holdsSlot = r.HoldsSlot
		c.cachedPercent = int64(r.CachedPercent)
		c.findUnits()
		if r.DecidedBy != policy.Unknown {
			c.limits = append([]policy.Decision{r.Decision}, r.Limits...)
		}
		if r.Wait() > 0 {
			c.meter.hasWaited.Store(true)
		}
		if late = r.DenyIfLate(ctx, time.Now); !late && sleep.For(ctx, r.Wait()) == nil && !req.Begin {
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

// mayOmitKey reports whether err only asks for the model of a request without tokens, which need not name one.
func (c *call) mayOmitKey(err error) bool {
	missing, ok := errors.AsType[*policy.MissingKeyError](err)
	return ok && c.parsed.tokenless && slices.Equal(missing.Attributes, []string{"model"})
}

// reservation returns the request to the Limiter, without costs.
func (c *call) reservation() policy.ReserveRequest {
	r := policy.ReserveRequest{Life: c.opt.life()}
	r.Policy = c.opt.Policy
	r.Cacheable = c.parsed.generates() && !c.opt.ReserveMaxTokens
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
		isTokens := r.Unit != policy.Price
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
	return !d.Allowed && d.Never && (c.opt.classOf(d.Unit)&uncachedClass != 0 || d.Unit == policy.Price)
}

package llm

import (
	"context"
	"errors"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// reserveKnown reserves c.known input tokens, and the output, in all units that limits count.
//
// A Limiter rejects costs in a unit that its policies do not have, and reveals its units only in a
// reservation. So they are found by trial and remembered, and the next call needs only one request.
func (c *call) reserveKnown(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	r, units, err := c.reserveInAcceptedUnits(ctx, req)
	if err != nil || !r.Allowed || r.ID == "" {
		return r, err
	}
	var missing []string
	for unit, reserved := range r.Costs {
		if reserved > 0 && c.opt.classOf(unit)&^cachedClass != 0 && !slices.Contains(units, unit) {
			missing = append(missing, unit)
		}
	}
	if missing == nil {
		return r, nil
	}
	// The Limiter has guessed these costs, so a burst of long prompts would pass.
	c.meter.statedUnits.Store(new(slices.Concat(units, missing)))
	c.detached(func(ctx context.Context) { _ = c.lim.Cancel(ctx, r.ID) }) // if it fails, the hold expires
	req.Known, req.Costs = c.costs(slices.Concat(units, missing))
	r, err = c.lim.Reserve(ctx, req)
	if errors.Is(err, policy.ErrMismatch) { // the policies have changed again
		r, _, err = c.reserveInAcceptedUnits(ctx, req)
	}
	return r, err
}

// reserveInAcceptedUnits states the costs in the remembered units, or in fewer if the Limiter rejects
// those. It returns the units that it has stated.
func (c *call) reserveInAcceptedUnits(
	ctx context.Context, req policy.ReserveRequest,
) (r policy.Reservation, units []string, err error) {
	isAccepted := func(units []string) bool {
		req.Known, req.Costs = c.costs(units)
		r, err = c.lim.Reserve(ctx, req)
		return !errors.Is(err, policy.ErrMismatch)
	}
	remembered := c.meter.statedUnits.Load()
	if remembered != nil && isAccepted(*remembered) {
		return r, *remembered, err
	}
	in, out := c.opt.inputUnit(), c.opt.outputUnit()
	for _, units = range [][]string{{in, out}, {in}, {out}, nil} {
		if c.mayAccept(units) && isAccepted(units) {
			break
		}
	}
	if err == nil {
		c.meter.statedUnits.CompareAndSwap(remembered, new(units))
	}
	return r, units, err
}

// mayAccept reports whether the units are worth a trial. A node lists a rejected trial among the errors
// of the customer's key.
func (c *call) mayAccept(units []string) bool {
	source, ok := c.lim.(interface{ Policies() *policy.Set })
	return !ok || !slices.ContainsFunc(units, func(unit string) bool {
		return source.Policies().CheckUsed(map[string]int64{unit: 0}) != nil
	})
}

// maxUnseen bounds the Limiter's estimate of the tokens that a request does not show.
const maxUnseen = 1_000_000

// costs returns the amounts to reserve in full, and upper bounds for the amounts that the Limiter
// estimates.
func (c *call) costs(units []string) (known, upperBounds map[string]int64) {
	known = make(map[string]int64, len(units))
	upperBounds = make(map[string]int64, len(units))
	minOutput, maxOutput := c.outputBounds()
	for _, unit := range units {
		class := c.opt.classOf(unit)
		if class&uncachedClass == 0 {
			if maxOutput == bucket.MaxTokens {
				continue
			}
			upperBounds[unit] = maxOutput
			// Without a limit of tokens the Limiter reserves the known amount or else the upper bound, and
			// a large max_tokens is no estimate of the output.
			if minOutput > 0 || maxOutput > unseenOutput {
				known[unit] = minOutput
			}
			continue
		}
		least, most := c.known, c.known
		if class == uncachedClass && unit != c.opt.inputUnit() && !c.opt.ReserveMaxTokens {
			least = min(least, 1) // the key's earlier calls show how much is usually cached
		}
		if class&outputClass != 0 {
			least += minOutput
			most += max(minOutput, min(maxOutput, maxUnseen))
		}
		if c.parsed.prompt.hasHiddenInput {
			most = max(least, c.known) + maxUnseen
		}
		known[unit] = clampTokens(least)
		if most > least {
			upperBounds[unit] = clampTokens(most)
		}
	}
	return known, upperBounds
}

// outputBounds returns the least and the most output to reserve.
func (c *call) outputBounds() (least, most int64) {
	switch limit := c.parsed.maxOutput; {
	case !c.parsed.generates():
		return 0, 0
	case limit > 0 && c.opt.ReserveMaxTokens:
		return limit, limit
	case limit > 0 && !c.opt.IgnoreMaxTokens:
		return 0, limit
	}
	return 0, bucket.MaxTokens
}

package llm

import (
	"context"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// finish settles the call. broken reports that the response was truncated or never arrived. finish
// waits up to settleWait, after which the settlement continues in the background.
func (c *call) finish(broken bool) {
	c.mu.Lock()
	c.finished = true
	if c.timer != nil {
		c.timer.Stop()
	}
	if c.isDraining {
		c.meter.draining.Add(-1)
	}
	_ = c.reader.Close() // it never fails
	out := c.outcomeLocked(broken)
	out.failed = c.failedLocked(broken)
	abandoned := c.abandoned
	status, usage := c.status, c.reader.Usage()
	c.mu.Unlock()

	settled := make(chan struct{})
	go func() {
		defer close(settled)
		defer c.meter.active.remove(c)
		c.extending.Wait() // an Extend must not arrive after the settlement
		c.settle(out, abandoned, Call{
			Request: c.request, Model: c.parsed.model, Status: status, Usage: usage,
			Used: out.used, Estimated: out.estimated,
		})
	}()
	select {
	case <-settled:
	case <-time.After(settleWait):
	}
}

// failedLocked reports whether the backend failed, for policies with protect. A response that this
// package cancelled is not a failure.
func (c *call) failedLocked(broken bool) bool {
	if c.status >= http.StatusBadRequest {
		return inflight.IsFailure(c.status) || c.status == http.StatusRequestTimeout
	}
	u := c.reader.Usage()
	return u.Failed || broken && !u.Ended && !c.aborted
}

// isTransient reports whether status is an error that is not the client's fault, and that SDKs
// retry automatically.
func isTransient(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests:
		return true
	}
	return status >= http.StatusInternalServerError
}

// settle reports the outcome to the Limiter and to Options.Done.
func (c *call) settle(out outcome, abandoned bool, done Call) {
	if out.estimated {
		c.meter.counters.estimated.Add(1)
	}
	if c.id != "" {
		id := c.slot.End()
		c.detached(func(ctx context.Context) {
			if abandoned {
				ctx = policy.WithAbandonment(ctx)
			} else if out.failed {
				ctx = policy.WithFailure(ctx)
			}
			switch {
			case out.noEffect && c.requestID != "":
				// Leave the reservation open for the next attempt, since a settlement is final.
			case out.noEffect:
				done.Err = c.lim.Cancel(ctx, id)
			default:
				if out.estimated {
					ctx = policy.AsEstimate(ctx)
				}
				used := c.counted(out.used)
				charged := done.Usage
				charged.CachedInput = out.cached
				served := c.opt.served(charged, used)
				served.Extras = out.extras
				_, done.Err = c.lim.Settle(policy.WithServed(ctx, served), id, used)
			}
		})
	}
	if done.Err != nil {
		c.settleFailed(done.Err)
	}
	if c.opt.Done != nil {
		c.opt.Done(done)
	}
}

// counted returns the entries of used whose units some limit counts. The Limiter would reject
// others.
func (c *call) counted(used map[string]int64) map[string]int64 {
	subset := make(map[string]int64, len(used))
	for unit, n := range used {
		if _, ok := c.extended[unit]; ok {
			subset[unit] = n
		}
	}
	return subset
}

func (c *call) settleFailed(err error) {
	if n := c.meter.counters.notBooked.Add(1); n&(n-1) == 0 && c.opt.Logger != nil {
		c.opt.Logger.Warn("could not settle the usage of a call, so it is charged as reserved; "+
			"check that the limiter is running and reachable", "err", err, "calls", n)
	}
}

// served returns the details that affect a call's price, besides the settled tokens. The result is
// valid whatever the provider reported, because an invalid value would fail the settlement.
func (o *Options) served(u Usage, used map[string]int64) policy.Served {
	var s policy.Served
	if max(len(u.Model), len(u.ServiceTier)) <= policy.MaxServedBytes {
		s.Model = u.Model
		s.ServiceTier, _ = pricedTier(u.ServiceTier, u.region)
	}
	input, ok := used[policy.InputTokens]
	if !ok || o.inputUnit() != policy.InputTokens {
		return s
	}
	if o.CachedUnit == "" {
		s.CacheRead = min(u.CachedInput, input)
	}
	if o.CachedUnit != "" || o.outputUnit() == o.inputUnit() { // then input is not the prompt's length
		s.PromptTokens = clampTokens(u.Input)
	}
	s.CacheWrite = min(u.CacheWrite, input-s.CacheRead)
	s.CacheWrite1h = min(u.CacheWrite1h, s.CacheWrite)
	return s
}

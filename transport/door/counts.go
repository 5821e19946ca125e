package door

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Counts are what was asked at one door. The zero value is ready for use. Its methods are safe for concurrent use.
type Counts struct {
	allowed, denied, failed, degraded atomic.Uint64
	begin, extend, settle, cancel     callCounts
	latency                           histogram
	sampledTrace                      *SampledTrace // a pointer, so that Counts are comparable
}

// Stats are Counts at an instant.
type Stats struct {
	// Allowed and Denied are the decisions, Failed the checks without one: wrong requests, callers that went away, faults. A reservation is a check too.
	Allowed, Denied, Failed uint64
	// Degraded are the decisions, of those above, that a failure rule made.
	Degraded uint64
	// Begin, Extend, Settle and Cancel are the calls about reservations that were made before.
	Begin, Extend, Settle, Cancel CallStats
}

// Stats returns the counts.
func (c *Counts) Stats() Stats {
	return Stats{
		Allowed: c.allowed.Load(), Denied: c.denied.Load(), Failed: c.failed.Load(), Degraded: c.degraded.Load(),
		Begin: c.begin.stats(), Extend: c.extend.stats(), Settle: c.settle.stats(), Cancel: c.cancel.stats(),
	}
}

func (c *Counts) add(d *policy.Decision, err error) {
	switch {
	case err != nil:
		c.failed.Add(1)
		return
	case d.Allowed:
		c.allowed.Add(1)
	default:
		c.denied.Add(1)
	}
	if d.Degraded {
		c.degraded.Add(1)
	}
}

// Limiter decides what doors ask, as a node does.
type Limiter interface {
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
	CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result
	CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result
}

// Of returns lim, with all that is asked of it counted and timed here. Of requests that are decided together each counts for itself.
func (c *Counts) Of(lim Limiter) Limiter { return counted{lim, c} }

type counted struct {
	lim    Limiter
	counts *Counts
}

func (c counted) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	began := uptime()
	d, err := c.lim.Check(ctx, req)
	c.counts.add(&d, err)
	c.counts.observeCheck(ctx, began, d.Waited, err != nil && req.MaxWait > 0)
	return d, err
}

func (c counted) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	began := uptime()
	return c.all(ctx, began, reqs, c.lim.CheckBatch(ctx, reqs))
}

func (c counted) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	began := uptime()
	return c.all(ctx, began, reqs, c.lim.CheckTogether(ctx, reqs))
}

func (c counted) all(ctx context.Context, began time.Duration, reqs []policy.Request, results []policy.Result) []policy.Result {
	waited, failedWaiter := time.Duration(0), false
	for i := range results {
		c.counts.add(&results[i].Decision, results[i].Err)
		waited = max(waited, results[i].Decision.Waited)
		failedWaiter = failedWaiter || results[i].Err != nil && i < len(reqs) && reqs[i].MaxWait > 0
	}
	c.counts.observeCheck(ctx, began, waited, failedWaiter)
	return results
}

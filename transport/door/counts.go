package door

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Counts collects the metrics of one listener. The zero value is ready to use. Its methods are safe
// for concurrent use.
type Counts struct {
	allowed, denied, failed, degraded atomic.Uint64
	begin, extend, settle, cancel     callCounts
	latency                           latencies
	sampledTrace                      *SampledTrace // a pointer, so that Counts are comparable
}

// Stats is a snapshot of Counts.
type Stats struct {
	// Allowed and Denied count decisions. Failed counts checks that ended without one, because of
	// an invalid request, a cancellation or an internal error. Reserve counts as a check.
	Allowed, Denied, Failed uint64
	// Degraded counts the decisions, allowed or denied, that a fallback made.
	Degraded uint64
	// Begin, Extend, Settle and Cancel count the calls on existing reservations.
	Begin, Extend, Settle, Cancel CallStats
}

// Stats returns a snapshot of the counters.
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

// Record counts and times a call that began at the Uptime start, and ends now. results are the node's, for
// reqs. Each request of a batch is counted separately, and so are the refused ones that did not reach the node.
func (c *Counts) Record(
	ctx context.Context, call Call, start time.Duration, reqs []policy.Request, results []policy.Result, refused int,
) {
	if call.IsUpdate() {
		c.addUpdate(call, results)
		c.observe(ctx, start)
		return
	}
	if refused > 0 {
		c.failed.Add(uint64(refused))
	}
	waited, failedWaiter := time.Duration(0), false
	for i := range results {
		c.add(&results[i].Decision, results[i].Err)
		waited = max(waited, results[i].Decision.Waited)
		failedWaiter = failedWaiter || results[i].Err != nil && reqs[i].MaxWait > 0
	}
	// A call that failed while it was allowed to wait does not report how long it has waited.
	if !failedWaiter || ctx.Err() == nil {
		c.observe(ctx, start+waited)
	}
}

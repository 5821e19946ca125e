package protect

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// initialMinWait is how long a caller must wait for a backend that has never responded, before
	// giving up counts against the backend.
	initialMinWait = time.Second
	// minOutcomeTTL is the shortest time for which an outcome counts as evidence of the backend's
	// health.
	minOutcomeTTL = 5 * time.Second

	// A call is trivial if it is trivialFactor times faster than the baseline's 10th percentile, as
	// a rejected request or a cache hit is.
	trivialFactor = 4
	// After fasterCalls trivial calls that span fasterAfter, without an ordinary call among them,
	// the backend is taken to have become faster.
	fasterCalls = 100
	fasterAfter = bucket.Instant(30 * time.Second)
)

// A classifier decides whether the outcome of a call is evidence about the backend, or only about
// its client.
type classifier struct {
	flows   flows
	slowest time.Duration // the highest latency of a successful call

	trivialRun   int // trivial calls since the last ordinary one
	trivialSince bucket.Instant
}

// classify returns the outcome under which a call is counted. That is Unknown if the call is no
// evidence about the backend, and Abandoned if it only gives a lower bound on the latency.
func (c *classifier) classify(now bucket.Instant, call *Call, outcome Outcome, b *baseline) Outcome {
	if outcome != Succeeded && outcome != Failed && outcome != Abandoned {
		return Unknown
	}
	c.flows.score(call.Flow, outcome == Succeeded)
	switch {
	case outcome == Succeeded:
		c.slowest = max(c.slowest, clampLatency(call.latency))
	case outcome == Failed:
	case c.gaveUpEarly(call.latency, b):
		return Unknown
	case b.median == 0 || call.latency > overdueFactor*max(b.median, jitter):
		outcome = Failed
	}
	expires := now + bucket.Instant(max(minOutcomeTTL, overdueFactor*b.median))
	c.flows.recordOutcome(call.Flow, outcome != Succeeded, expires)
	if c.flows.failsAlone(call.Flow, now) {
		return Unknown
	}
	return outcome
}

// gaveUpEarly reports whether even a healthy backend often takes longer than the caller waited.
func (c *classifier) gaveUpEarly(waited time.Duration, b *baseline) bool {
	switch {
	case b.median > 0:
		return excess(waited, b.median, queuedFactor) <= 1
	case c.slowest > 0:
		return excess(waited, c.slowest, queuedFactor) <= 1
	}
	return waited < initialMinWait
}

// hasBecomeFaster records a successful call, and reports whether the baseline's latencies are
// obsolete.
func (c *classifier) hasBecomeFaster(now bucket.Instant, call *Call, b *baseline) bool {
	switch {
	case call.latency >= b.median/2:
		c.trivialRun = 0
	case call.trivial:
		c.trivialRun++
		if c.trivialRun == 1 {
			c.trivialSince = now
		}
	}
	return c.trivialRun >= fasterCalls && now-c.trivialSince >= fasterAfter
}

func (b *baseline) isTrivial(latency time.Duration) bool {
	return latency < b.p10/trivialFactor
}

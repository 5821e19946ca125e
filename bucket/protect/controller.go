package protect

import (
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A Controller holds the concurrency limit and the circuit breaker of one backend. Call Admits
// before each call to the backend, and then Begin and End. In shadow mode, also call Begin and End
// for the calls that it does not admit.
//
// A Controller is not safe for concurrent use. If time goes backwards, it uses the latest instant
// that it has seen.
type Controller struct {
	cfg        Config
	now        bucket.Instant
	inFlight   int64
	limit      limit
	window     window
	breaker    breaker
	demand     demand
	classifier classifier
	hung       hungCalls
	nextCall   uint64 // the number of the next call
}

// A Call is one call to the backend.
type Call struct {
	// Flow identifies the client. Set it before End.
	Flow uint64

	number  uint64
	trivial bool        // it succeeded much faster than the baseline
	owner   *Controller // nil once the call has ended
	start   bucket.Instant
	latency time.Duration
	outcome Outcome
	sampled bool // it is in the current window
}

const beforeFirstUse = bucket.Instant(math.MinInt64)

// New returns a Controller that starts from what a predecessor has learned.
func New(cfg Config, from Learned) *Controller {
	c := &Controller{now: beforeFirstUse, limit: newLimit(from), breaker: breaker{open: from.Open}}
	c.SetConfig(cfg)
	return c
}

// SetConfig changes the settings, and keeps what was learned.
func (c *Controller) SetConfig(cfg Config) {
	c.cfg = cfg.withDefaults()
	c.limit.maxValue = float64(c.cfg.Most)
	c.limit.set(c.limit.value)
}

// Learned returns what the Controller has learned about the backend.
func (c *Controller) Learned() Learned {
	return Learned{
		Limit: c.limit.slots(), Usual: c.limit.baseline.median, Quickest: c.limit.baseline.p10, Open: c.breaker.open,
	}
}

// InFlight returns the number of calls that have begun or were adopted, and have not ended.
func (c *Controller) InFlight() int64 { return c.inFlight }

// Admits reports whether another call may begin. While the breaker is open, that call is a probe.
func (c *Controller) Admits(now bucket.Instant) bool {
	c.advance(now)
	if c.breaker.open {
		return c.now >= c.breaker.nextProbe && c.inFlight < c.cfg.Most
	}
	return !c.isFull() && c.inFlight < c.cfg.Most
}

// AdmitsFlow is like Admits, for a call of the given flow. Flows take turns at probing.
func (c *Controller) AdmitsFlow(now bucket.Instant, flow uint64) bool {
	admits := c.Admits(now)
	return !(c.breaker.open && c.breaker.yields(c.now, flow)) && admits
}

// CloseBreaker closes an open breaker, as a successful probe does.
func (c *Controller) CloseBreaker(now bucket.Instant) {
	c.advance(now)
	if c.breaker.open {
		c.resume(true)
	}
}

// resume closes the breaker. outage is false if the backend succeeded before the first probe, and
// so was only overloaded.
func (c *Controller) resume(outage bool) {
	c.limit.resume(outage, c.inFlight)
	c.breaker, c.hung = breaker{}, hungCalls{lastActivity: c.now}
	c.window.reset()
	// Earlier probes are hanging, and must not block the recovered backend.
	if outage && c.isFull() && c.limit.baseline.stallTimeout() <= bucket.Instant(probeInterval) {
		c.freeSlot()
	}
}

// HeldBack records that a new request was not admitted immediately, whether it is queued or
// refused.
func (c *Controller) HeldBack(now bucket.Instant) {
	c.advance(now)
	c.window.heldBack = true
}

// Refused records that n requests were finally refused. It only affects RetryAfter.
func (c *Controller) Refused(now bucket.Instant, n int64) {
	c.advance(now)
	c.demand.refused += float64(max(n, 0))
}

// Begin records the start of a call. The call holds a slot until End.
func (c *Controller) Begin(now bucket.Instant) *Call {
	admitted := c.Admits(now)
	call := c.Adopt(now)
	if admitted {
		c.demand.admitted++
	}
	switch {
	case !c.breaker.open:
		c.window.recordLoad(c.inFlight, admitted)
		size, span := c.limit.windowSize(c.window.heldBack)
		c.window.sample(call, size, span, c.limit.baseline.stallTimeout())
	case admitted:
		c.breaker.probe, c.breaker.contested = call, false
		c.breaker.delayProbe(c.now)
	}
	return call
}

// Adopt records a call that began under another Controller, or without one. The call holds a slot
// until End. Its outcome counts for the breaker, but its latency is not sampled.
func (c *Controller) Adopt(now bucket.Instant) *Call {
	c.advance(now)
	c.inFlight++
	c.limit.cover(c.inFlight)
	c.nextCall++
	c.hung.lastActivity = c.now
	return &Call{owner: c, start: c.now, number: c.nextCall - 1}
}

// End records the outcome of a call and frees its slot. It does nothing if the call is nil, has
// ended, or belongs to another Controller.
func (c *Controller) End(now bucket.Instant, call *Call, outcome Outcome) {
	if call == nil || call.owner != c {
		return
	}
	c.advance(now)
	c.inFlight--
	c.hung.end(c.now, call)
	base := &c.limit.baseline
	call.owner, call.latency = nil, time.Duration(c.now-call.start)
	call.outcome = c.classifier.classify(c.now, call, outcome, base)
	call.trivial = call.outcome == Succeeded && base.isTrivial(call.latency)
	c.window.end(call)
	if call.outcome == Succeeded && c.classifier.hasBecomeFaster(c.now, call, base) {
		base.reset()
		c.window.reset()
	}
	switch {
	case !c.breaker.open:
		if call.outcome != Unknown {
			c.breaker.count(c.now, call.outcome, c.inFlight, c.cfg.Breaker)
		}
	case outcome == Succeeded:
		c.resume(c.breaker.probe != nil)
	case outcome == Abandoned && call.outcome == Unknown && call == c.breaker.probe:
		// The probe was abandoned too early to show anything, so allow another at once.
		c.breaker.nextProbe = min(c.breaker.nextProbe, c.now)
	}
	c.advance(now)
}

// Due returns how long until the mere passing of time may change the result of Admits, or 0 if it
// will not. Call it again after any other method.
func (c *Controller) Due(now bucket.Instant) time.Duration {
	c.advance(now)
	next := c.window.due(c.limit.callTimeout())
	switch {
	case c.breaker.open:
		next = c.breaker.nextProbe
	case c.isFull():
		next = min(next, c.limit.nextStep(), c.hungAt())
	}
	if next == never || next <= c.now {
		return 0
	}
	return time.Duration(next - now)
}

// RetryAfter returns how long a refused request should wait before it is retried. The delay grows
// with the fraction of refused requests, up to 30 s.
func (c *Controller) RetryAfter(now bucket.Instant) time.Duration {
	c.advance(now)
	return c.demand.retryAfter()
}

// advance moves the Controller's time forward, and applies everything that has become due.
func (c *Controller) advance(now bucket.Instant) {
	if c.now == beforeFirstUse {
		c.limit.lastStep, c.demand.lastHalved = now, now
		c.breaker.delayProbe(now)
	}
	c.now = max(c.now, now)
	c.demand.decay(c.now)
	if c.breaker.open {
		return
	}
	if c.now >= c.window.due(c.limit.callTimeout()) {
		c.limit.update(c.window.measure(c.now), c.cfg)
		c.window.reset()
	}
	c.limit.step(c.now, c.inFlight)
	if c.now >= c.hungAt() {
		c.freeSlot()
	}
}

package api

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/transport/lag"
)

const (
	// defaultDeadline exceeds the nodes' deadline, so that a slow owner triggers the policy's
	// on_unreachable and not the client's Fallback.
	defaultDeadline = 300 * time.Millisecond
	// defaultBusyDeadline keeps the work of a busy node from being wasted. What it refuses does not wait that long.
	defaultBusyDeadline = 2 * defaultDeadline
	// defaultDownDeadline keeps an outage of the limiter from slowing down every request.
	defaultDownDeadline = 20 * time.Millisecond
	// defaultSettleDeadline outlasts the restart of a node.
	defaultSettleDeadline = 5 * time.Second
)

// deadline returns the timeout for a call that starts now.
func (c *Client) deadline() timeout {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.deadlineLocked(time.Now())
}

func (c *Client) deadlineLocked(now time.Time) timeout {
	if c.hasBusyNodeLocked(now) {
		return c.busyTimeout
	}
	if c.mayAnswerLocked(now) {
		return c.timeout
	}
	return c.downTimeout
}

// slack returns by how much the timeout of a check is currently extended.
func (c *Client) slack(now time.Time) time.Duration {
	if c.timeout.maxSlack == 0 {
		return 0
	}
	return c.lag.slack(now)
}

// mayAnswerLocked reports whether some node is not known to be down.
func (c *Client) mayAnswerLocked(now time.Time) bool {
	slack := c.slack(now)
	return slices.ContainsFunc(c.endpoints, func(e *endpoint) bool { return !e.isDown(now, slack) }) ||
		len(c.endpoints) == 0 && now.Before(c.resolvedBy.Add(slack))
}

// isDown reports whether the endpoint has failed to connect or is backing off.
func (e *endpoint) isDown(now time.Time, slack time.Duration) bool {
	if !e.ready {
		return !now.Before(e.readyBy.Add(slack))
	}
	return e.backoff > 0 && now.Before(e.backoffUntil)
}

const (
	// queuePasses covers the times that a call passes the run queue of its own process.
	queuePasses = 12
	// minLag is the wait for the CPU that the default timeouts allow for.
	minLag = 5 * time.Millisecond
	// maxSlack bounds the extension of a timeout.
	maxSlack = 16 * time.Second
	// slackHalfLife is how quickly a lag is forgotten.
	slackHalfLife = time.Second
	// resumeGrace is the time in which a process that was paused reads the answers that have arrived meanwhile.
	resumeGrace = 50 * time.Millisecond
)

// An expiry is the end of a wait: due, or as late as limit if the process is short of CPU.
type expiry struct{ due, limit time.Time }

// at returns the end of the wait, given the current slack.
func (x expiry) at(slack time.Duration) time.Time { return earlier(x.due.Add(slack), x.limit) }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// A timeout is the length of a wait, and by how much it may be extended.
type timeout struct{ length, maxSlack time.Duration }

// timeoutOf returns the configured timeout, which is never extended, or else the default.
func timeoutOf(configured, byDefault time.Duration) timeout {
	if configured != 0 {
		return timeout{length: configured}
	}
	return timeout{byDefault, maxSlack}
}

// from returns the expiry of a wait that begins now. The deadline of ctx bounds it.
func (t timeout) from(ctx context.Context, now time.Time) expiry {
	due := now.Add(t.length)
	limit := due.Add(t.maxSlack)
	if at, ok := ctx.Deadline(); ok {
		limit = earlier(limit, at)
	}
	return expiry{earlier(due, limit), limit}
}

// lagTracker extends timeouts while this process waits for its CPU, because that says nothing about the nodes.
type lagTracker struct {
	origin    time.Time
	probe     *lag.Probe
	calmUntil atomic.Int64 // until then, there is no slack and no measurement is due

	mu         sync.Mutex
	peak       time.Duration // the longest recent lag
	peakAt     time.Duration
	graceUntil time.Time
}

func newLagTracker(yield func()) *lagTracker {
	p := &lagTracker{origin: time.Now()}
	p.probe = lag.NewProbe(p.origin, yield, p.observe)
	return p
}

func (p *lagTracker) observe(now, lag time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if lag = min(lag, maxSlack); lag > minLag && lag >= p.lagLocked(now) {
		p.peak = lag
		p.peakAt = now
		p.calmUntil.Store(0)
	}
}

func (p *lagTracker) lagLocked(now time.Duration) time.Duration {
	return p.peak >> max(0, (now-p.peakAt)/slackHalfLife)
}

// slack returns how much longer than usual to wait. It takes no lock while the process is quick.
func (p *lagTracker) slack(at time.Time) time.Duration {
	now := at.Sub(p.origin)
	if int64(now) < p.calmUntil.Load() {
		return 0
	}
	_, next := p.probe.Read(now)
	p.mu.Lock()
	defer p.mu.Unlock()
	excess := p.lagLocked(now) - minLag
	if excess <= 0 {
		p.calmUntil.Store(int64(next))
		return 0
	}
	return min(queuePasses*excess, maxSlack)
}

// until returns a context that is done when x expires. Pass it to a node through announce.
func (p *lagTracker) until(parent context.Context, x expiry) (context.Context, context.CancelFunc) {
	if !x.due.Before(x.limit) {
		return context.WithDeadline(parent, x.limit)
	}
	ctx, cancel := context.WithCancel(parent)
	timer := time.AfterFunc(time.Until(x.due), func() {
		defer cancel()
		defer time.AfterFunc(time.Until(x.limit), cancel).Stop()
		p.extend(ctx, x)
	})
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// extend is called when x is due, and blocks until its slack is used up or ctx is done.
func (p *lagTracker) extend(ctx context.Context, x expiry) {
	p.probe.Await(x.due.Sub(p.origin)) // the process may have become busy since the last measurement
	resumed := p.resumedAfter(x.due)
	for ctx.Err() == nil {
		now := time.Now()
		left := later(x.at(p.slack(now)), resumed).Sub(now)
		if left <= 0 {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(left):
		}
	}
}

// resumedAfter returns the end of the grace for a timer that was due at the given time, if it has fired late.
// All timers that one pause has delayed share one grace.
func (p *lagTracker) resumedAfter(due time.Time) time.Time {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(due) > minLag && due.After(p.graceUntil) {
		p.graceUntil = now.Add(resumeGrace)
	}
	return p.graceUntil
}

// announce returns ctx with the deadline that gRPC reports to the node. The deadline does not end ctx, so
// that an answer which was sent in time can be read late.
func (p *lagTracker) announce(ctx context.Context, x expiry) context.Context {
	return announced{ctx, x.at(p.slack(time.Now()))}
}

type announced struct {
	context.Context
	deadline time.Time
}

func (a announced) Deadline() (time.Time, bool) { return a.deadline, true }

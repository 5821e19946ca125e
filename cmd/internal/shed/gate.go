package shed

import (
	"context"
	"log/slog"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/transport/lag"
)

const (
	// An answer is late if its caller has left or has less than lateMargin left, or if it has taken lateAfter.
	// The margin exceeds the one at which a node stops waiting for an owner.
	lateMargin = 10 * time.Millisecond
	lateAfter  = 2 * time.Second
	// lateWithoutDeadline replaces lateAfter for HTTP callers, unless the Gate's timeout is longer. The clients send
	// few batches at once, so most of their backlog waits where this node cannot see it.
	lateWithoutDeadline = 500 * time.Millisecond
	// While there is a limit, an answer is also late after target, which leaves time for the rest of a
	// caller's 300 ms. A caller with a longer timeout gets up to twice that.
	target = 250 * time.Millisecond
	// tick is how often the wait for the CPU is sampled.
	tick = 25 * time.Millisecond
)

// A Gate limits the checks in flight while the process is overloaded. It is safe for concurrent use.
type Gate struct {
	log       *slog.Logger
	timeout   time.Duration
	origin    time.Time
	yield     func()
	denied    deniedSet
	listeners []*listener

	limit    atomic.Int64 // 0 if there is none
	inFlight atomic.Int64
	starved  atomic.Bool
	refusals atomic.Uint64
	wake     chan struct{}

	finished, late, abandoned, refused, peak atomic.Int64 // of the current window
}

// NewGate returns a Gate, which refuses nothing unless Run is running. It assumes that callers without a deadline
// wait at least for timeout.
func NewGate(timeout time.Duration, log *slog.Logger) *Gate {
	return &Gate{log: log, timeout: timeout, origin: time.Now(), yield: runtime.Gosched, wake: make(chan struct{}, 1)}
}

// Refused returns the number of calls that were refused, in whole or in part.
func (g *Gate) Refused() uint64 { return g.refusals.Load() }

func (g *Gate) isFull() bool {
	limit := g.limit.Load()
	return limit > 0 && g.inFlight.Load() >= limit
}

func (g *Gate) countRefusal() {
	g.refusals.Add(1)
	g.refused.Add(1)
}

// enter counts n checks as in flight. Pass the result to leave.
func (g *Gate) enter(n int) (began time.Duration) {
	began = time.Since(g.origin)
	if inFlight := g.inFlight.Add(int64(n)); inFlight > g.peak.Load() {
		g.peak.Store(inFlight)
	}
	if g.starved.Load() {
		// Local checks never block, so their backlog is in the run queue. Passing through it makes it count as in
		// flight. It also lets heartbeats go first, and lets the server notice that the caller has left.
		g.yield()
	}
	return began
}

func (g *Gate) leave(ctx context.Context, n int, began time.Duration) {
	g.inFlight.Add(-int64(n))
	if finished := g.finished.Add(int64(n)); finished >= minLimit && finished-int64(n) < minLimit {
		select {
		case g.wake <- struct{}{}:
		default:
		}
	}
	if g.isLate(ctx, began, time.Since(g.origin)) {
		g.late.Add(int64(n))
	}
	if ctx.Err() != nil {
		g.abandoned.Add(int64(n))
	}
}

func (g *Gate) isLate(ctx context.Context, began, now time.Duration) bool {
	timeout := g.timeout
	if deadline, ok := ctx.Deadline(); ok {
		end := deadline.Sub(g.origin)
		if end-now < lateMargin {
			return true
		}
		timeout = end - began
	}
	allowed := min(max(lateWithoutDeadline, timeout), lateAfter)
	if g.limit.Load() > 0 {
		allowed = min(max(target, timeout/4*3), 2*target)
	}
	return now-began > allowed || ctx.Err() != nil
}

// Run adapts the limit until ctx is done. It sleeps while there are few checks.
func (g *Gate) Run(ctx context.Context) {
	probe := lag.NewProbe(g.origin, g.yield, func(_, _ time.Duration) {})
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
			g.watch(ctx, probe)
		}
	}
}

// watch adapts the limit until the load has ended.
func (g *Gate) watch(ctx context.Context, probe *lag.Probe) {
	defer g.starved.Store(false)
	defer g.setLimit(0)
	var c controller
	inFlight := g.inFlight.Load()
	for ctx.Err() == nil {
		s := sample{starved: g.awaitWindow(ctx, probe)}
		s.finished = g.finished.Swap(0)
		s.late = g.late.Swap(0)
		s.abandoned = g.abandoned.Swap(0)
		s.refused = g.refused.Swap(0)
		before := inFlight
		inFlight = g.inFlight.Load()
		s.arrived = s.finished + inFlight - before
		s.peak = g.peak.Swap(inFlight)
		c.observe(s)
		g.starved.Store(s.starved)
		g.setLimit(c.limit)
		isNeeded := c.strain > 0 || s.late > 0 || max(s.finished, s.peak) >= minLimit
		for _, l := range g.listeners {
			isNeeded = l.adapt(s) || isNeeded
		}
		if !isNeeded {
			return
		}
	}
}

// awaitWindow waits for one window, and reports whether a quarter of it was spent waiting for the CPU. A CPU
// limit delays the timer, and a long run queue delays the probe.
func (g *Gate) awaitWindow(ctx context.Context, probe *lag.Probe) (starved bool) {
	began := time.Now()
	var slept time.Duration
	for time.Since(began) < window && ctx.Err() == nil {
		time.Sleep(tick)
		slept += tick
		probe.Await(time.Since(g.origin))
	}
	return 4*slept < 3*time.Since(began)
}

func (g *Gate) setLimit(limit int64) {
	switch former := g.limit.Swap(limit); {
	case former == 0 && limit > 0:
		g.log.Warn("this node is overloaded, and refuses the checks that it cannot decide in time; " +
			"give it more CPU, or add nodes")
	case former > 0 && limit == 0:
		g.log.Info("this node is no longer overloaded")
	}
}

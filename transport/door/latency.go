package door

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// latencyBounds are the upper bounds of the buckets. None is a whole number of seconds, because OpenMetrics would write it as le="1.0" and the
// text format of Prometheus as le="1".
var latencyBounds = [...]time.Duration{
	10 * time.Microsecond, 50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond, 2500 * time.Millisecond,
}

// Latency is how long the limiter took to answer the calls at one door. A batch is one call, and so is each call about a reservation. Reading the
// request, waiting in a queue and writing the answer do not count. A call that might wait and whose caller has left is not timed.
type Latency struct {
	// Count is the number of calls.
	Count uint64
	// Sum is their total duration.
	Sum time.Duration
	// Buckets has, for each bound, the number of calls that took at most so long.
	Buckets map[time.Duration]uint64
	// Exemplars has a recent traced call of each bucket that has had one, the fastest first.
	Exemplars []Exemplar
}

// Exemplar is a call that is part of a sampled trace.
type Exemplar struct {
	TraceID  [16]byte
	Duration time.Duration
	Began    time.Time
}

// SampledTrace returns the ID of the trace that a call is part of, and whether that trace is sampled.
type SampledTrace func(context.Context) (id [16]byte, sampled bool)

// KeepExemplars makes calls of sampled traces the exemplars of Latency. Call it before the door opens.
func (c *Counts) KeepExemplars(trace SampledTrace) { c.sampledTrace = &trace }

type histogram struct {
	sum     atomic.Int64
	buckets [len(latencyBounds) + 1]atomic.Uint64

	mu        sync.Mutex // guards exemplars
	exemplars [len(latencyBounds) + 1]Exemplar
}

var processStart = time.Now()

// uptime reads only the monotonic clock. time.Now would read the wall clock too.
func uptime() time.Duration { return time.Since(processStart) }

// observeCheck counts a call without the time that it has waited. An error does not say how long that was.
func (c *Counts) observeCheck(ctx context.Context, began, waited time.Duration, failedWaiter bool) {
	if !failedWaiter || ctx.Err() == nil {
		c.observe(ctx, began+waited)
	}
}

// observe counts a call that began at an uptime and ends now.
func (c *Counts) observe(ctx context.Context, began time.Duration) {
	h, took, i := &c.latency, max(0, uptime()-began), 0
	for i < len(latencyBounds) && took > latencyBounds[i] {
		i++
	}
	h.buckets[i].Add(1)
	h.sum.Add(int64(took))
	if c.sampledTrace == nil {
		return
	}
	if id, sampled := (*c.sampledTrace)(ctx); sampled && h.mu.TryLock() { // no call waits to become an exemplar
		h.exemplars[i] = Exemplar{id, took, time.Now().Add(-took)}
		h.mu.Unlock()
	}
}

// Latency returns how long calls took.
func (c *Counts) Latency() Latency {
	h := &c.latency
	l := Latency{Sum: time.Duration(h.sum.Load()), Buckets: make(map[time.Duration]uint64, len(latencyBounds))}
	h.mu.Lock()
	exemplars := h.exemplars
	h.mu.Unlock()
	for i, e := range exemplars {
		if l.Count += h.buckets[i].Load(); i < len(latencyBounds) {
			l.Buckets[latencyBounds[i]] = l.Count
		}
		if !e.Began.IsZero() {
			l.Exemplars = append(l.Exemplars, e)
		}
	}
	return l
}

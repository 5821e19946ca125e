package door

import (
	"context"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// latencyBounds are the upper bounds of the histogram's buckets. None is a whole number of seconds,
// because OpenMetrics would write it as le="1.0" and the Prometheus text format as le="1".
var latencyBounds = [...]time.Duration{
	10 * time.Microsecond, 50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond,
	500 * time.Microsecond, time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond,
	250 * time.Millisecond, 500 * time.Millisecond, 2500 * time.Millisecond,
}

// Latency is a histogram of the time that the limiter took to answer one listener's calls. A batch
// counts as one call, and so does each reservation call. Reading the request, waiting in a queue
// and writing the response are excluded. A call that was allowed to wait is not timed if its caller
// gave up.
type Latency struct {
	// Count is the number of calls.
	Count uint64
	// Sum is their total duration.
	Sum time.Duration
	// Buckets maps each upper bound to the cumulative number of calls that took at most that long.
	Buckets map[time.Duration]uint64
	// Exemplars has one recent traced call for each bucket that has seen one, fastest first.
	Exemplars []Exemplar
}

// An Exemplar is a call that belongs to a sampled trace.
type Exemplar struct {
	TraceID  [16]byte
	Duration time.Duration
	Began    time.Time
}

// SampledTrace returns the ID of the trace that a call is part of, and whether that trace is sampled.
type SampledTrace func(context.Context) (id [16]byte, sampled bool)

// KeepExemplars records calls of sampled traces as exemplars in Latency. It must be called before
// the listener starts serving.
func (c *Counts) KeepExemplars(trace SampledTrace) { c.sampledTrace = &trace }

// latencies is a listener's histogram, with an exemplar for each bucket.
type latencies struct {
	protocol.Histogram

	mu        sync.Mutex // guards exemplars
	exemplars [len(latencyBounds) + 1]Exemplar
}

var processStart = time.Now()

// Uptime reads only the monotonic clock. time.Now would read the wall clock too.
func Uptime() time.Duration { return time.Since(processStart) }

// observe records the latency of a call that started at the given uptime and ends now.
func (c *Counts) observe(ctx context.Context, start time.Duration) {
	h, took := &c.latency, max(0, Uptime()-start)
	i := h.Observe(latencyBounds[:], took)
	if c.sampledTrace == nil {
		return
	}
	if id, sampled := (*c.sampledTrace)(ctx); sampled && h.mu.TryLock() { // never block a call for an exemplar
		h.exemplars[i] = Exemplar{id, took, time.Now().Add(-took)}
		h.mu.Unlock()
	}
}

// Latency returns a snapshot of the latency histogram.
func (c *Counts) Latency() Latency {
	h := &c.latency
	var l Latency
	l.Count, l.Sum, l.Buckets = h.Snapshot(latencyBounds[:])
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.exemplars {
		if !e.Began.IsZero() {
			l.Exemplars = append(l.Exemplars, e)
		}
	}
	return l
}

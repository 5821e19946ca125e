package door

import (
	"sync/atomic"
	"time"
)

// maxBounds is the largest number of bounds of a Histogram.
const maxBounds = 16

// A Histogram counts durations in buckets, without locks. The zero value is ready for use. Each call
// must pass the same upper bounds, at most 16, in ascending order.
type Histogram struct {
	sum    atomic.Int64
	counts [maxBounds + 1]atomic.Uint64
}

// Observe counts a duration, and returns the index of its bucket.
func (h *Histogram) Observe(bounds []time.Duration, d time.Duration) (bucket int) {
	for bucket < len(bounds) && d > bounds[bucket] {
		bucket++
	}
	h.counts[bucket].Add(1)
	h.sum.Add(int64(d))
	return bucket
}

// Snapshot returns the current counts, without exemplars.
func (h *Histogram) Snapshot(bounds []time.Duration) Latency {
	l := Latency{Sum: time.Duration(h.sum.Load()), Buckets: make(map[time.Duration]uint64, len(bounds))}
	for i, bound := range bounds {
		l.Count += h.counts[i].Load()
		l.Buckets[bound] = l.Count
	}
	l.Count += h.counts[len(bounds)].Load()
	return l
}

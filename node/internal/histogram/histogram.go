package histogram

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	buckets = 16
	shift   = 14 // the first bound is 2^14 ns, or 16.4 µs
)

// A Histogram counts durations. The zero value is ready for use, and safe for concurrent use.
type Histogram struct {
	counts   [buckets + 1]atomic.Uint64
	sum, max atomic.Int64 // ns
}

// Observe counts a duration.
func (h *Histogram) Observe(d time.Duration) {
	h.sum.Add(int64(d))
	for old := h.max.Load(); int64(d) > old && !h.max.CompareAndSwap(old, int64(d)); {
		old = h.max.Load()
	}
	h.counts[min(bits.Len64(uint64(max(d-1, 0))>>shift), buckets)].Add(1)
}

// A Snapshot is the state of a Histogram. It converts to node.Histogram, which documents it.
type Snapshot struct {
	Count    uint64
	Sum, Max time.Duration
	Buckets  map[time.Duration]uint64
}

// Snapshot returns the current state.
func (h *Histogram) Snapshot() Snapshot {
	s := Snapshot{
		Sum: time.Duration(h.sum.Load()), Max: time.Duration(h.max.Load()),
		Buckets: make(map[time.Duration]uint64, buckets),
	}
	for i := range h.counts {
		s.Count += h.counts[i].Load()
		if i < buckets {
			s.Buckets[1<<(i+shift)] = s.Count
		}
	}
	return s
}

// Quantile returns the upper bound of the bucket that holds quantile q, but at most Max.
func (s Snapshot) Quantile(q float64) time.Duration {
	need := uint64(math.Ceil(q * float64(s.Count)))
	for i := range buckets {
		if bound := time.Duration(1) << (i + shift); s.Buckets[bound] >= need {
			return min(bound, s.Max)
		}
	}
	return s.Max
}

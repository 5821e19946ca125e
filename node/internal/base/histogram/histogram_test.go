package histogram

import (
	"sync"
	"testing"
	"time"
)

func snapshotOf(durations ...time.Duration) Snapshot {
	var h Histogram
	for _, d := range durations {
		h.Observe(d)
	}
	return h.Snapshot()
}

func TestQuantile(t *testing.T) {
	if got := snapshotOf().Quantile(0.5); got != 0 {
		t.Errorf("median of nothing = %v, want 0", got)
	}
	if got := snapshotOf(20 * time.Microsecond).Quantile(0.5); got != 20*time.Microsecond {
		t.Errorf("median = %v, want the maximum, which is below the bucket's bound", got)
	}
	s := snapshotOf(time.Microsecond, 3*time.Millisecond, 3*time.Millisecond, 5*time.Millisecond, time.Minute)
	for q, want := range map[float64]time.Duration{
		0: 1 << 14, 0.2: 1 << 14, 0.5: 1 << 22, 0.6: 1 << 22, 0.8: 1 << 23, 1: time.Minute,
	} {
		if got := s.Quantile(q); got != want {
			t.Errorf("Quantile(%v) = %v, want %v", q, got, want)
		}
	}
}

func TestBoundsAreInclusiveAndCumulative(t *testing.T) {
	s := snapshotOf(-1, 0, 1<<14, 1<<14+1, 1<<29, 1<<29+1)
	for bound, want := range map[time.Duration]uint64{1 << 14: 3, 1 << 15: 4, 1 << 28: 4, 1 << 29: 5} {
		if got := s.Buckets[bound]; got != want {
			t.Errorf("%d observations up to %v, want %d", got, bound, want)
		}
	}
	if s.Count != 6 || len(s.Buckets) != len(bounds) {
		t.Errorf("%d observations in %d buckets", s.Count, len(s.Buckets))
	}
}

func TestConcurrentObservations(t *testing.T) {
	var h Histogram
	var wg sync.WaitGroup
	for d := range time.Duration(100) {
		wg.Go(func() { h.Observe(d + 1) })
	}
	wg.Wait()
	if s := h.Snapshot(); s.Count != 100 || s.Sum != 5050 || s.Max != 100 {
		t.Errorf("count %d, sum %d, max %d; want 100, 5050, 100", s.Count, s.Sum, s.Max)
	}
}

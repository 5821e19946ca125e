package server

import (
	"math"
	"runtime/metrics"
	"testing"
	"time"
)

func TestGovernor(t *testing.T) {
	var g governor
	for i, step := range []struct {
		share, waiting float64
		seconds        time.Duration
		isNarrow       bool
		next           time.Duration
	}{
		{0.1, 0, 4, false, time.Second},
		{0.4, 0, 1, false, time.Second},
		{0.1, 0, 4, false, time.Second},
		{0.1, 0, 1, true, narrowSample},
		{0.5, 1, 1, true, narrowSample},
		{0.02, 0, 1, true, time.Second},
		{0.7, 0, 1, false, time.Second},
		{0.1, 0, 4, false, time.Second},
		{0.1, 0, 1, true, narrowSample},
		// Other processes take most of the CPU.
		{0.02, 9, 1, true, time.Second},
		{0.2, 9, 1, false, time.Second},
		{0.2, 9, 9, false, time.Second},
		{0.2, 1, 4, false, time.Second},
		{0.2, 1, 1, true, narrowSample},
	} {
		took := step.seconds * time.Second
		used := usage{time.Duration(step.share * float64(took)), time.Duration(step.waiting * float64(took))}
		if next := g.observe(used, took); g.isNarrow != step.isNarrow || next != step.next {
			t.Errorf("step %d: got %+v and %v, want %+v", i, g, next, step)
		}
	}
}

func TestGovernorWakesOnTicks(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ at, period, want time.Duration }{
		{0, time.Second, time.Second},
		{3 * ms, time.Second, 997 * ms},
		{903 * ms, time.Second, 97 * ms},
		{999 * ms, time.Second, 1001 * ms},
		{203 * ms, narrowSample, 97 * ms},
		{299 * ms, narrowSample, 101 * ms},
	} {
		if got := untilTick(time.Unix(1e9, int64(c.at)), c.period); got != c.want {
			t.Errorf("got %v, want %+v", got, c)
		}
	}
}

func TestWaitingTime(t *testing.T) {
	latencies := &metrics.Float64Histogram{
		Buckets: []float64{math.Inf(-1), 0, 0.25, 2, math.Inf(1)},
		Counts:  []uint64{0, 100, 2, 1},
	}
	if got := waitingTime(latencies); got != 20*time.Second {
		t.Errorf("got %v, want eight times 2.5 s", got)
	}
}

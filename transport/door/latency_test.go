package door_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// record records a call that takes the given time.
func record(ctx context.Context, c *door.Counts, call door.Call, took time.Duration, req policy.Request, results ...policy.Result) {
	start := door.Uptime()
	time.Sleep(took)
	c.Record(ctx, call, start, slices.Repeat([]policy.Request{req}, len(results)), results, 0)
}

func TestLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c door.Counts
		var trace byte
		c.KeepExemplars(func(context.Context) ([16]byte, bool) { trace++; return [16]byte{trace}, trace <= 2 })
		for _, took := range []time.Duration{time.Minute, time.Millisecond, time.Millisecond + 1} {
			record(t.Context(), &c, door.Check, took, policy.Request{}, policy.Result{})
		}
		record(t.Context(), &c, door.Batch, 0, policy.Request{}, make([]policy.Result, 7)...)
		record(t.Context(), &c, door.Cancel, 0, policy.Request{}, policy.Result{})
		l := c.Latency()
		if l.Count != 5 || l.Sum != time.Minute+2*time.Millisecond+1 {
			t.Errorf("%d calls took %v", l.Count, l.Sum)
		}
		for bound, want := range map[time.Duration]uint64{10 * time.Microsecond: 2, time.Millisecond: 3, 2500 * time.Microsecond: 4, 2500 * time.Millisecond: 4} {
			if l.Buckets[bound] != want {
				t.Errorf("%d calls within %v, want %d", l.Buckets[bound], bound, want)
			}
		}
		if e := l.Exemplars; len(e) != 2 || e[0].TraceID[0] != 2 || e[0].Duration != time.Millisecond || e[1].TraceID[0] != 1 {
			t.Errorf("the exemplars are %+v, want the second call and the first", e)
		}
	})
}

func TestLatencyDoesNotAllocate(t *testing.T) {
	var c door.Counts
	c.KeepExemplars(func(context.Context) ([16]byte, bool) { return [16]byte{1}, true })
	reqs, results := make([]policy.Request, 1), make([]policy.Result, 1)
	if n := testing.AllocsPerRun(100, func() { c.Record(t.Context(), door.Check, door.Uptime(), reqs, results, 0) }); n != 0 {
		t.Errorf("%v allocations for a check", n)
	}
}

func BenchmarkCounts(b *testing.B) {
	var c door.Counts
	ctx, reqs, results := b.Context(), make([]policy.Request, 1), make([]policy.Result, 1)
	for b.Loop() {
		c.Record(ctx, door.Check, door.Uptime(), reqs, results, 0)
	}
}

func TestLatencyWithoutWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c door.Counts
		leaving, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		req := policy.Request{MaxWait: time.Minute}
		for ctx, result := range map[context.Context]policy.Result{
			leaving: {Err: context.DeadlineExceeded}, t.Context(): {Decision: policy.Decision{Waited: req.MaxWait}},
		} {
			record(ctx, &c, door.Check, req.MaxWait+time.Millisecond, req, result)
			record(ctx, &c, door.Batch, req.MaxWait+time.Millisecond, req, result, result)
		}
		if l := c.Latency(); l.Count != 2 || l.Sum != 2*time.Millisecond {
			t.Errorf("%d calls took %v", l.Count, l.Sum)
		}
	})
}

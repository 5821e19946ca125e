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

// slow takes as many nanoseconds as a request costs.
type slow struct{ door.Limiter }

func (slow) Check(_ context.Context, req policy.Request) (policy.Decision, error) {
	time.Sleep(time.Duration(req.Cost))
	return policy.Decision{Allowed: true}, nil
}

func (slow) CheckBatch(_ context.Context, reqs []policy.Request) []policy.Result {
	return make([]policy.Result, len(reqs))
}

func TestLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c door.Counts
		var trace byte
		c.KeepExemplars(func(context.Context) ([16]byte, bool) { trace++; return [16]byte{trace}, trace <= 2 })
		for _, took := range []time.Duration{time.Minute, time.Millisecond, time.Millisecond + 1} {
			c.Of(slow{}).Check(t.Context(), policy.Request{Cost: int64(took)})
		}
		c.Of(slow{}).CheckBatch(t.Context(), make([]policy.Request, 7))
		c.OfReservations(desk{}).Cancel(t.Context(), "")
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
	lim := c.Of(slow{})
	if n := testing.AllocsPerRun(100, func() { lim.Check(t.Context(), policy.Request{}) }); n != 0 {
		t.Errorf("%v allocations for a check", n)
	}
}

func BenchmarkCounts(b *testing.B) {
	for name, lim := range map[string]door.Limiter{"bare": slow{}, "counted": new(door.Counts).Of(slow{})} {
		b.Run(name, func(b *testing.B) {
			ctx := b.Context()
			for b.Loop() {
				lim.Check(ctx, policy.Request{})
			}
		})
	}
}

// queued waits for as long as it may, and takes a millisecond more.
type queued struct{ door.Limiter }

func (queued) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	time.Sleep(req.MaxWait + time.Millisecond)
	if ctx.Err() != nil {
		return policy.Decision{}, ctx.Err()
	}
	return policy.Decision{Waited: req.MaxWait}, nil
}

func (q queued) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	d, err := q.Check(ctx, reqs[0])
	return slices.Repeat([]policy.Result{{Decision: d, Err: err}}, len(reqs))
}

func TestLatencyWithoutWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c door.Counts
		leaving, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		req := policy.Request{MaxWait: time.Minute}
		for _, ctx := range []context.Context{leaving, t.Context()} {
			c.Of(queued{}).Check(ctx, req)
			c.Of(queued{}).CheckBatch(ctx, []policy.Request{req, req})
		}
		if l := c.Latency(); l.Count != 2 || l.Sum != 2*time.Millisecond {
			t.Errorf("%d calls took %v", l.Count, l.Sum)
		}
	})
}

package shed

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

var errBusy = errors.New("busy")

func newAPI(set *policy.Set) API {
	return API{
		Gate:     NewGate(0, slog.New(slog.DiscardHandler)),
		Policies: func() *policy.Set { return set },
		Busy:     func(context.Context) error { return errBusy },
	}
}

// A slowNode decides checks in order, also those whose callers have left.
type slowNode struct {
	perCheck time.Duration

	mu     sync.Mutex
	freeAt time.Time
}

func (n *slowNode) CheckBatch(_ context.Context, reqs []policy.Request) []policy.Result {
	n.mu.Lock()
	wait := max(0, time.Until(n.freeAt)) + time.Duration(len(reqs))*n.perCheck
	n.freeAt = time.Now().Add(wait)
	n.mu.Unlock()
	time.Sleep(wait)
	results := make([]policy.Result, len(reqs))
	for i := range results {
		results[i].Decision.Allowed = true
	}
	return results
}

// A rig is a running Gate before a node that decides 2,000 checks a second.
type rig struct {
	*Gate
	lim    gated
	calls  sync.WaitGroup
	inTime atomic.Int64
}

func newRig(t *testing.T, lag time.Duration) *rig {
	a := newAPI(nil)
	a.Gate.yield = func() { time.Sleep(lag) }
	r := &rig{Gate: a.Gate, lim: gated{a, (&slowNode{perCheck: time.Second / 2000}).CheckBatch}}
	r.calls.Go(func() { r.Run(t.Context()) })
	t.Cleanup(r.calls.Wait)
	return r
}

func (r *rig) offer(perSecond int, length, timeout time.Duration) {
	const batch = 20
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(batch * time.Second / time.Duration(perSecond)) {
		r.calls.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			if r.lim.CheckBatch(ctx, make([]policy.Request, batch))[0].Err == nil && ctx.Err() == nil {
				r.inTime.Add(batch)
			}
		})
	}
}

const (
	usualTimeout = 300 * time.Millisecond
	highLag      = 20 * time.Millisecond
)

func TestThroughputHolds(t *testing.T) {
	for _, timeout := range []time.Duration{usualTimeout, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, highLag)
			r.offer(10_000, 30*time.Second, timeout)
			r.inTime.Store(0)
			r.offer(10_000, 5*time.Second, timeout)
			if rate := r.inTime.Load() / 5; rate < 1800 || r.inFlight.Load() > 1000 {
				t.Errorf("timeout %v: %d of 2,000 checks a second are in time, and %d in flight", timeout, rate, r.inFlight.Load())
			}
			r.offer(1000, 5*time.Second, timeout)
			if limit := r.limit.Load(); limit != 0 {
				t.Errorf("the limit is still %d after the overload", limit)
			}
		})
	}
}

func TestNothingIsRefusedWithoutOverload(t *testing.T) {
	for name, c := range map[string]struct {
		lag, length, timeout time.Duration
		perSecond            int
	}{
		"a busy machine":           {400 * time.Millisecond, 20 * time.Second, usualTimeout, 200},
		"saturated, but in time":   {100 * time.Millisecond, 20 * time.Second, usualTimeout, 2000},
		"a slow owner":             {0, 5 * time.Second, usualTimeout, 4000},
		"a burst":                  {highLag, 100 * time.Millisecond, usualTimeout, 200_000},
		"a burst of patient calls": {highLag, time.Second, time.Minute, 20_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, c.lag)
				r.offer(c.perSecond, c.length, c.timeout)
				r.offer(200, 20*time.Second, c.timeout)
				if n := r.Refused(); n > 0 {
					t.Errorf("%d calls were refused", n)
				}
			})
		})
	}
}

// TestTimeoutOfCallersWithoutDeadline has callers that send their next batch as soon as they have an answer.
func TestTimeoutOfCallersWithoutDeadline(t *testing.T) {
	const batch, batchTime = 100, 50 * time.Millisecond
	for _, c := range []struct {
		timeout, latency time.Duration
		refuses          bool
	}{
		{0, 400 * time.Millisecond, false},
		{0, time.Second, true},
		{100 * time.Millisecond, 400 * time.Millisecond, false},
		{time.Second, 800 * time.Millisecond, false},
		{time.Second, 1500 * time.Millisecond, true},
		{5 * time.Second, 1500 * time.Millisecond, false},
		{5 * time.Second, 3 * time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, highLag)
			r.timeout = c.timeout
			end := time.Now().Add(10 * time.Second)
			for range c.latency / batchTime {
				r.calls.Go(func() {
					for time.Now().Before(end) && r.Refused() == 0 {
						r.lim.CheckBatch(context.Background(), make([]policy.Request, batch))
					}
				})
			}
			time.Sleep(time.Until(end))
			if n := r.Refused(); (n > 0) != c.refuses {
				t.Errorf("timeout %v, latency %v: %d calls were refused", c.timeout, c.latency, n)
			}
		})
	}
}

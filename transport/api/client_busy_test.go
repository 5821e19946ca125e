package api

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestBusyNodesGetFewCallsAndNoRetries(t *testing.T) {
	forEachAsk(t, func(t *testing.T, ask askFunc) {
		f := newScriptedCluster(t, ClientConfig{}, tooBusy, tooBusy, tooBusy)
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() {
				if d, _ := f.timed(t, ask); !d.Allowed || !d.Degraded {
					t.Errorf("%+v, want to fail open", d)
				}
			})
			time.Sleep(time.Millisecond)
		}
		wg.Wait()
		var calls, checks int64
		for _, n := range f.nodes {
			calls += n.calls.Load()
			checks += n.checks.Load()
			n.set(admitsAfter(400 * time.Millisecond))
		}
		if calls > 60 || checks > 500 {
			t.Errorf("1,000 requests became %d, in %d calls", checks, calls)
		}
		time.Sleep(maxBusySpacing)
		repeats := f.Stats().Repeats
		if d, _ := f.timed(t, ask); d.Degraded || f.Stats().Repeats != repeats {
			t.Errorf("%+v after %d hedges, want the slow answer of one node", d, f.Stats().Repeats-repeats)
		}
	})
}

func TestNodeWithRoomDecidesForBusyOne(t *testing.T) {
	forEachAsk(t, func(t *testing.T, ask askFunc) {
		f := newScriptedCluster(t, ClientConfig{}, tooBusy, admits)
		for range 20 {
			if d, _ := f.timed(t, ask); d.Degraded {
				t.Fatalf("%+v", d)
			}
			time.Sleep(30 * time.Millisecond)
		}
	})
}

func TestSettlementOutlastsBusyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScriptedCluster(t, ClientConfig{}, tooBusy)
		time.AfterFunc(2*time.Second, func() { f.nodes[0].set(admits) })
		if err := f.Cancel(t.Context(), "r"); err != nil {
			t.Error(err)
		}
	})
}

// The node decides 20,000 checks a second, and never reports that it is busy.
func TestLastingBacklogFailsOpen(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		f := newScriptedCluster(t, ClientConfig{}, admitsAfter(100*time.Millisecond))
		var decided, denied [3]atomic.Int64 // by second
		var wg sync.WaitGroup
		for i := range 150 {
			wg.Go(func() {
				for _, r := range f.CheckBatch(t.Context(), slices.Repeat([]policy.Request{someCheck}, 700)) {
					if !r.Decision.Allowed {
						denied[i/50].Add(1)
					} else if !r.Decision.Degraded {
						decided[i/50].Add(1)
					}
				}
			})
			time.Sleep(20 * time.Millisecond)
		}
		wg.Wait()
		if denied[0].Load() == 0 || denied[2].Load() > 0 || decided[2].Load() < 14_000 {
			t.Errorf("denied %d in the first second; denied %d and decided %d in the third",
				denied[0].Load(), denied[2].Load(), decided[2].Load())
		}
	})
}

// The client reads the results of a batch in order, so it reaches these answers after their deadline.
func TestLateCallKeepsOtherAnswersOfBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScriptedCluster(t, ClientConfig{Deadline: 300 * time.Millisecond}, admits, admits)
		reqs := slices.Repeat([]policy.Request{someCheck}, 2*maxBatch)
		reqs[0] = hangingCheck
		results := f.CheckBatch(t.Context(), reqs)
		if r := results[0]; r.Err != nil || !r.Decision.Degraded {
			t.Errorf("the first check: %+v, want the fallback", r)
		}
		lost := slices.DeleteFunc(results, func(r policy.Result) bool { return r.Decision.DecidedBy == policy.Owner })
		if want := f.nodes[0].hanging.Load() + f.nodes[1].hanging.Load(); int64(len(lost)) != want {
			t.Errorf("%d checks lack their answer, want only the %d of the late call", len(lost), want)
		}
	})
}

package sim

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/api"
)

// withDefaultDeadline runs a test on three nodes with the default deadline and the policy "p".
func withDefaultDeadline(t *testing.T, test func(t *testing.T, f *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		g := &fleetGroup{policy: "p", key: "one", limits: []bucket.Limit{{Count: 1000, Per: time.Second, Burst: 1000}}}
		g.consistency = policy.Direct // so that every check waits for its owner
		f := newFleet(t, 1, []*fleetGroup{g}, func(c *node.Config) { c.Deadline = 0 })
		for _, name := range []string{"a", "b", "c"} {
			f.start(name)
		}
		f.settle()
		test(t, f)
	})
}

type checker interface {
	Check(context.Context, policy.Request) (policy.Decision, error)
}

// checkKeys checks 30 keys at once. It returns how many a fallback decided, and the longest time taken.
func checkKeys(t *testing.T, at checker) (degraded int64, took time.Duration) {
	var wg sync.WaitGroup
	var count atomic.Int64
	begun := time.Now()
	for i := range 30 {
		wg.Go(func() {
			if d, err := at.Check(t.Context(), policy.Request{Policy: "p", Key: fmt.Sprint(i)}); err != nil {
				t.Error(err)
			} else if d.Degraded {
				count.Add(1)
			}
		})
	}
	wg.Wait()
	return count.Load(), time.Since(begun)
}

// TestDefaultDeadlineOutlastsThrottling stops the frames of one node for 90 ms in every 100.
func TestDefaultDeadlineOutlastsThrottling(t *testing.T) {
	withDefaultDeadline(t, func(t *testing.T, f *fleet) {
		for range 20 {
			time.AfterFunc(90*time.Millisecond, f.cut("b"))
			period := time.After(100 * time.Millisecond)
			if degraded, took := checkKeys(t, f.get("a")); degraded > 0 || took < 90*time.Millisecond {
				t.Errorf("%d fallbacks after %v", degraded, took)
			}
			<-period
		}
	})
}

func TestDeadOwnerIsNotAwaited(t *testing.T) {
	withDefaultDeadline(t, func(t *testing.T, f *fleet) {
		f.crash("b")
		time.Sleep(20 * time.Millisecond)
		if degraded, took := checkKeys(t, f.get("a")); degraded == 0 || took > 20*time.Millisecond {
			t.Errorf("%d fallbacks after %v", degraded, took)
		}
		if n := f.get("a").Stats().TimedOut; n > 0 {
			t.Errorf("a crash was reported as %d timeouts", n)
		}
		time.Sleep(time.Second)
		if degraded, _ := checkKeys(t, f.get("a")); degraded > 0 {
			t.Errorf("%d fallbacks after the takeover", degraded)
		}
	})
}

func TestClientsDefaultDeadline(t *testing.T) {
	withDefaultDeadline(t, func(t *testing.T, f *fleet) {
		o := f.dial(&outsider{config: func(c *api.ClientConfig) { c.Deadline, c.Leases = 0, false }}, "a")
		time.AfterFunc(200*time.Millisecond, f.cut("b"))
		if degraded, took := checkKeys(t, o); degraded > 0 || took < 200*time.Millisecond {
			t.Errorf("with a slow owner: %d fallbacks after %v", degraded, took)
		}

		o.silent.Store("a")
		if degraded, took := checkKeys(t, o); degraded != 30 || took != 300*time.Millisecond {
			t.Errorf("when the only node hangs: %d fallbacks after %v", degraded, took)
		}
		time.Sleep(time.Millisecond)
		if degraded, took := checkKeys(t, o); degraded != 30 || took != 20*time.Millisecond {
			t.Errorf("once that is known: %d fallbacks after %v", degraded, took)
		}

		o.silent.Store("")
		time.Sleep(time.Second)
		if degraded, _ := checkKeys(t, o); degraded > 0 {
			t.Errorf("%d fallbacks after it has recovered", degraded)
		}

		gone, err := api.Dial(api.ClientConfig{
			Endpoints: []string{"a:1"},
			Dialer:    func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer gone.Close()
		synctest.Wait()
		if degraded, took := checkKeys(t, gone); degraded != 30 || took != 0 {
			t.Errorf("without a connection: %d fallbacks after %v", degraded, took)
		}
	})
}

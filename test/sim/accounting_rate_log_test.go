package sim

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// The windows of a rate have different owners. The reference is one log of the admitted points.
func TestWindowsMatchOneLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startNodes(t, shopPolicies, nil).ready()
		shortest, longer, _ := policy.ParseWindows("4/1250ms sliding; 9/4250ms sliding; 30/20250ms sliding")
		random := machine.Rand(t, 1)
		var log []time.Time
		ticks := time.Tick(500 * ms) // no check is near the end of a window
		for step := range 120 {
			now := <-ticks
			req := policy.Request{Policy: "search", Key: "ann", Limit: &shortest, Longer: longer}
			req.Cost = 1 + random.Int64N(3)
			req.CheckOnly = random.IntN(8) == 0
			fits := !slices.ContainsFunc(append([]bucket.Limit{shortest}, longer...), func(l bucket.Limit) bool {
				i := len(log) + int(req.Cost-l.Count) - 1
				return i >= 0 && now.Sub(log[i]) < l.Per
			})
			via := nodes[random.IntN(len(nodes))]
			got := via.CheckBatch(t.Context(), []policy.Request{req})[0]
			if got.Err != nil || got.Decision.Allowed != fits {
				t.Fatalf("step %d: got %+v, want %v", step, got, fits)
			}
			switch {
			case !fits || req.CheckOnly:
			case random.IntN(5) == 0:
				req.Refund = true
				req.Ago = time.Since(now)
				if _, err := via.Check(t.Context(), req); err != nil {
					t.Fatal(err)
				}
			default:
				log = append(log, slices.Repeat([]time.Time{now}, int(req.Cost))...)
			}
		}
	})
}

// Parallel requests at different nodes get the answers of one node, although each window has another owner.
func TestParallelWindowsAnswerAsOneNode(t *testing.T) {
	machine.Sweep(t)
	for _, c := range []struct {
		rate               string
		requests, admitted int
		retryAfter         time.Duration // at most
	}{
		{"1/min; 3/d", 6, 1, time.Minute},
		{"5/min; 8/h", 15, 5, 12 * time.Second},
		{"6/min; 2/h; 3/d", 9, 2, 30 * time.Minute},
		{"6/min; 4/h", 9, 4, 15 * time.Minute},
	} {
		t.Run(c.rate, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := startNodes(t, shopPolicies, nil).ready()
				shortest, longer, _ := policy.ParseWindows(c.rate)
				for user := range 20 {
					req := policy.Request{Policy: "sms", Key: fmt.Sprint(user), Limit: &shortest, Longer: longer}
					var admitted atomic.Int64
					var requests sync.WaitGroup
					for i := range c.requests {
						requests.Go(func() {
							d, err := nodes[i%len(nodes)].Check(t.Context(), req)
							if d.Allowed {
								admitted.Add(1)
							}
							if err != nil || d.Degraded || d.RetryAfter > c.retryAfter {
								t.Errorf("user %d: got %+v, %v, want to wait at most %v", user, d, err, c.retryAfter)
							}
						})
					}
					requests.Wait()
					if admitted.Load() != int64(c.admitted) {
						t.Errorf("user %d: %d requests are admitted, want %d", user, admitted.Load(), c.admitted)
					}
				}
			})
		})
	}
}

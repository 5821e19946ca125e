package limit_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/pace"
)

// A distantLimiter delays each check and its answer.
type distantLimiter struct {
	*limit.Limiter
	oneWay time.Duration
}

func (l distantLimiter) Check(ctx context.Context, req limit.Request) (limit.Decision, error) {
	time.Sleep(l.oneWay)
	defer time.Sleep(l.oneWay)
	return l.Limiter.Check(ctx, req)
}

func TestWorkersShareALongerWindow(t *testing.T) {
	machine.Sweep(t)
	const ms = time.Millisecond
	for _, c := range []struct {
		rate     string
		workers  int
		parallel int           // calls of the nearest worker
		far      time.Duration // of the last worker
		lasts    time.Duration
		capacity int
	}{
		{"20/s; 20/3s", 3, 1, 2 * ms, time.Minute, 400},
		{"20/s; 20/3s", 8, 5, 20 * ms, time.Minute, 400},
		{"10/s; 4/20s", 3, 1, 40 * ms, 10 * time.Minute, 120},
		{"10/s; 1/5s", 6, 1, 2 * ms, 10 * time.Minute, 120},
		{"5/15s; 8/30s", 3, 1, 2 * ms, 10 * time.Minute, 160},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := limiterWith(t, limit.Config{}, "")
				providers := make([]ledger, c.workers)
				end := time.Now().Add(c.lasts)
				var workers sync.WaitGroup
				for i := range providers {
					paced := pacedBy(l, &providers[i], pace.Options{Rate: c.rate})
					paced.Limiter = distantLimiter{l, ms/10 + c.far*time.Duration(i/(c.workers-1))}
					calls := 1
					if i == 0 {
						calls = c.parallel
					}
					for range calls {
						workers.Go(func() {
							for time.Now().Before(end) {
								if err := sendWithCost(paced, 1); err != nil {
									t.Errorf("worker %d: %v", i, err)
									return
								}
							}
						})
					}
				}
				workers.Wait()
				var sent []int
				total := 0
				for i := range providers {
					sent = append(sent, len(providers[i].at))
					total += len(providers[i].at)
				}
				t.Log(sent)
				if 10*slices.Min(sent)*c.workers < 6*total || 100*total < 85*c.capacity {
					t.Errorf("the workers have sent %v calls, want about equal parts of %d", sent, c.capacity)
				}
			})
		})
	}
}

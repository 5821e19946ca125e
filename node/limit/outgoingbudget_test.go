package limit_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/pace"
)

// A ledger is a provider that records its calls. The length of a request's content is its cost.
type ledger struct {
	err         error
	deniesFirst bool

	mu    sync.Mutex
	at    []time.Time
	costs []int64
}

func (p *ledger) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.err != nil {
		return nil, p.err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at = append(p.at, time.Now())
	p.costs = append(p.costs, r.ContentLength)
	if p.deniesFirst && len(p.at) == 1 {
		return &http.Response{StatusCode: http.StatusTooManyRequests, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

// within returns the points that have arrived in a period.
func (p *ledger) within(from time.Time, period time.Duration) (points int64) {
	for i, at := range p.at {
		if !at.Before(from) && at.Sub(from) < period {
			points += p.costs[i]
		}
	}
	return points
}

func pacedBy(l *limit.Limiter, base http.RoundTripper, opt pace.Options) *pace.Transport {
	opt.Limiter = l
	opt.Policy = opt.Rate
	return &pace.Transport{Base: base, Options: opt, Cost: func(r *http.Request) int64 { return r.ContentLength }}
}

func sendWithCost(through http.RoundTripper, cost int64) error {
	req, _ := http.NewRequest(http.MethodGet, "https://api.test/", nil)
	req.ContentLength = cost
	_, err := through.RoundTrip(req)
	return err
}

func TestUnsentCallsKeepTheBudget(t *testing.T) {
	for failure, want := range map[error]int{syscall.ECONNREFUSED: 10, pace.ErrLimited: 10, syscall.ECONNRESET: 6} {
		synctest.Test(t, func(t *testing.T) {
			p := &ledger{err: failure}
			paced := pacedBy(limiterWith(t, limit.Config{}, ""), p, pace.Options{Rate: "5/s; 10/d"})
			for range 4 {
				if err := sendWithCost(paced, 1); !errors.Is(err, failure) {
					t.Fatal(err)
				}
			}
			for p.err = nil; sendWithCost(paced, 1) == nil; {
			}
			if len(p.at) != want || p.at[1].Sub(p.at[0]) != 216*time.Millisecond {
				t.Errorf("after %v, want %d spaced calls, got %v", failure, want, p.at)
			}
		})
	}
}

func TestDailyLimitsSendWhatFits(t *testing.T) {
	for _, rate := range []string{"1000/d", "2000/d", "10k/d", "30k/week"} {
		synctest.Test(t, func(t *testing.T) {
			l := limiterWith(t, limit.Config{}, "")
			p := &ledger{deniesFirst: true}
			var wg sync.WaitGroup
			for range 4 {
				paced := pacedBy(l, p, pace.Options{Rate: rate})
				for range 10 {
					wg.Go(func() {
						if err := sendWithCost(paced, 1); err != nil {
							t.Errorf("%s: %v", rate, err)
						}
					})
					synctest.Wait()
				}
			}
			wg.Wait()
			if n := p.within(p.at[0], 1200*time.Millisecond); n > 6 {
				t.Errorf("%s: %d calls have resumed at once", rate, n)
			}
		})
	}
}

func TestLargeCallsGetTheirTurn(t *testing.T) {
	machine.Sweep(t)
	for _, opt := range []pace.Options{{Rate: "50/4s", Burst: true}, {Rate: "100/s; 50/4s"}} {
		for _, c := range []struct{ small, large int64 }{{1, 3}, {1, 20}, {1, 50}, {2, 30}, {10, 10}} {
			t.Run(fmt.Sprint(opt.Rate, c), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := limiterWith(t, limit.Config{}, "")
					p := new(ledger)
					busy := pacedBy(l, p, opt)
					var wg sync.WaitGroup
					wg.Go(func() {
						for end := time.Now().Add(time.Minute); time.Now().Before(end); {
							wg.Go(func() { _ = sendWithCost(busy, c.small) })
							time.Sleep(time.Duration(c.small) * time.Second / 14)
						}
					})
					quiet := pacedBy(l, p, opt)
					quiet.MaxWait = 13 * time.Second
					for range 3 {
						time.Sleep(8 * time.Second)
						if err := sendWithCost(quiet, c.large); err != nil {
							t.Error(err)
						}
					}
					wg.Wait()
					if slices.ContainsFunc(p.at, func(at time.Time) bool { return p.within(at, 4*time.Second) > 50 }) {
						t.Error("the window was exceeded")
					}
					if sent := p.within(p.at[0], time.Minute); sent < 500 {
						t.Errorf("only %d of 750 points were sent", sent)
					}
				})
			})
		}
	}
}

package sim

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/pace"
)

// A partner is an API that calls reach after up to 45 ms.
type partner struct {
	deny       int // the number of the call that gets 429
	retryAfter string

	mu       sync.Mutex
	sent     int
	arrivals []time.Time
}

func (p *partner) RoundTrip(*http.Request) (*http.Response, error) {
	p.mu.Lock()
	p.sent++
	delay := time.Duration(p.sent*p.sent%46) * ms
	p.mu.Unlock()
	time.Sleep(delay)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.arrivals = append(p.arrivals, time.Now())
	res := &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Header: http.Header{"Retry-After": {p.retryAfter}}}
	if len(p.arrivals) == p.deny {
		res.StatusCode = http.StatusTooManyRequests
	}
	return res, nil
}

// call makes one call from a new process.
func (p *partner) call(ctx context.Context, opt pace.Options) error {
	opt.Policy = "partner"
	if opt.Rate != "" { // the policy of that name would replace it
		opt.Policy = "provider"
	}
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://api.test/", nil)
	_, err := (&pace.Transport{Base: p, Options: opt}).RoundTrip(req)
	return err
}

// All calls begin at once. The provider asks for a pause, and later a node crashes.
func TestOutgoingCallsKeepTheRate(t *testing.T) {
	machine.Heavy(t)
	for victim := range 3 {
		synctest.Test(t, func(t *testing.T) {
			s, p := startNodes(t, shopPolicies, nil), &partner{deny: 100, retryAfter: "5"}
			const calls = 300
			var wg sync.WaitGroup
			for i := range calls {
				opt := pace.Options{Limiter: s.get(name((victim + 1 + i%2) % 3)), Rate: "20/s"}
				wg.Go(func() {
					if err := p.call(t.Context(), opt); err != nil {
						t.Error(err)
					}
				})
			}
			time.Sleep(14 * time.Second)
			s.crash(name(victim))
			wg.Wait()
			at := p.arrivals
			if len(at) != calls+1 || at[90].Sub(at[0]) > 5*time.Second || at[101].Sub(at[99]) < 5*time.Second {
				t.Fatalf("%d calls; 90 took %v, and the pause %v", len(at), at[90].Sub(at[0]), at[101].Sub(at[99]))
			}
			for i := range at[20:] {
				if took := at[i+20].Sub(at[i]); took < time.Second {
					t.Fatalf("21 calls in %v, from call %d", took, i)
				}
			}
		})
	}
}

func TestOutgoingCallsThatAreNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p := startNodes(t, shopPolicies, nil), &partner{deny: 2, retryAfter: "600"}
		m, ctx := s.ready()[0], t.Context()
		want := func(err, want error, retry time.Duration) {
			t.Helper()
			limited, ok := errors.AsType[*pace.LimitedError](err)
			if !errors.Is(err, want) || (ok && (limited.Decision.RetryAfter-retry).Abs() > time.Second) {
				t.Errorf("got %v, want %v after %v", err, want, retry)
			}
		}
		slow := pace.Options{Limiter: m, Rate: "6/min"}
		want(p.call(ctx, slow), nil, 0)
		cancelled, cancel := context.WithCancel(ctx)
		time.AfterFunc(100*ms, cancel)
		want(p.call(cancelled, slow), context.Canceled, 0)
		slow.MaxWait = time.Second
		want(p.call(ctx, slow), pace.ErrLimited, 10*time.Second) // the cancelled call has returned its turn

		want(p.call(ctx, pace.Options{Limiter: m, SharePauses: true}), nil, 0)
		want(p.call(ctx, pace.Options{Limiter: s.ready()[1]}), pace.ErrLimited, 10*time.Minute)

		want(p.call(ctx, pace.Options{Limiter: m, Rate: "fast"}), policy.ErrInvalid, 0)
		want(p.call(ctx, pace.Options{Rate: "1/s"}), policy.ErrInvalid, 0)
		s.leave(m.name)
		want(p.call(ctx, slow), policy.ErrUnavailable, 0)
		slow.OnError = func(context.Context, error) error { return nil }
		want(p.call(ctx, slow), nil, 0)
		if p.sent != 3 {
			t.Errorf("%d calls were sent, want 3", p.sent)
		}
	})
}

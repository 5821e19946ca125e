package limit_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/pace"
)

// A fleet is workers that call one provider through a Limiter, on a simulated clock.
type fleet struct {
	*limit.Limiter
	calls                 sync.WaitGroup
	roundTrip, answerTime time.Duration
	checks, answered      atomic.Int64

	mu   sync.Mutex
	sent []time.Time
}

func withFleet(t *testing.T, test func(*testing.T, *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		const policies = `{version: 1, policies: {single: {key: [origin], limits: {in_flight: 1}},
  queued: {key: [origin], limits: [{algorithm: sliding_window, rate: 20/1070ms}], max_wait: 1m, pausable: true}}}`
		set, err := policy.Parse("limits.yaml", []byte(policies))
		if err != nil {
			t.Fatal(err)
		}
		l, err := limit.New(limit.Config{Cluster: limit.Cluster{Policies: set}, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		f := &fleet{Limiter: l, roundTrip: 2 * time.Millisecond}
		defer f.calls.Wait()
		test(t, f)
	})
}

func (f *fleet) Check(ctx context.Context, req limit.Request) (limit.Decision, error) {
	f.checks.Add(1)
	time.Sleep(f.roundTrip / 2)
	defer time.Sleep(f.roundTrip / 2)
	return f.Limiter.Check(ctx, req)
}

func (f *fleet) RoundTrip(req *http.Request) (*http.Response, error) {
	f.mu.Lock()
	f.sent = append(f.sent, time.Now())
	f.mu.Unlock()
	select {
	case <-req.Context().Done():
		return nil, req.Context().Err()
	case <-time.After(f.answerTime):
	}
	f.answered.Add(1)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("body"))}, nil
}

func (f *fleet) worker(opt pace.Options) *pace.Transport {
	opt.Limiter = f
	if opt.Policy == "" {
		opt.Policy = "partner"
	}
	return &pace.Transport{Base: f, Options: opt}
}

func callWith(ctx context.Context, worker *pace.Transport) (*http.Response, error) {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://api.test/", nil)
	return worker.RoundTrip(req)
}

func (f *fleet) queue(ctx context.Context, worker *pace.Transport, calls int) {
	for range calls {
		f.calls.Go(func() { _, _ = callWith(ctx, worker) })
	}
}

// wantSent waits for all calls, and checks their windows and the gaps between them.
func (f *fleet) wantSent(t *testing.T, count int, window, maxGap time.Duration) {
	t.Helper()
	f.calls.Wait()
	for i := 1; i < len(f.sent); i++ {
		if gap := f.sent[i].Sub(f.sent[i-1]); gap > maxGap {
			t.Fatalf("a gap of %v before call %d", gap, i)
		}
		if i >= count && f.sent[i].Sub(f.sent[i-count]) < window {
			t.Fatalf("call %d exceeds the window", i)
		}
	}
}

func TestOutgoingOverloadWithTimeouts(t *testing.T) {
	machine.Sweep(t)
	hidden := func(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
		ctx, cancel := context.WithCancel(ctx)
		time.AfterFunc(d, cancel)
		return ctx, cancel
	}
	byRate := pace.Options{Rate: "20/s"}
	byPolicy := pace.Options{Policy: "queued", SharePauses: true}
	for name, c := range map[string]struct {
		opt     pace.Options
		workers int
		timeout func(context.Context, time.Duration) (context.Context, context.CancelFunc)
		spread  time.Duration
	}{
		"one worker":                 {byRate, 1, context.WithTimeout, 0},
		"one worker, cancellations":  {byRate, 1, hidden, 0},
		"20 workers":                 {byRate, 20, context.WithTimeout, 0},
		"20 workers, cancellations":  {byRate, 20, hidden, 0},
		"cancellations at many ages": {byRate, 20, hidden, 300 * time.Millisecond},
		"policy":                     {byPolicy, 4, context.WithTimeout, 0},
		"policy, cancellations":      {byPolicy, 4, hidden, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(t *testing.T, f *fleet) {
				f.answerTime = 500 * time.Millisecond
				var workers []*pace.Transport
				for range c.workers {
					workers = append(workers, f.worker(c.opt))
				}
				for i := range 3600 {
					ctx, cancel := c.timeout(t.Context(), 4*time.Second-time.Duration(i%7)*c.spread)
					defer cancel()
					f.queue(ctx, workers[i%c.workers], 1)
					time.Sleep(time.Second / 60)
				}
				if n := f.answered.Load(); n < 1200*85/100 {
					t.Errorf("%d calls were answered in a minute, want 85%% of 1200", n)
				}
				f.wantSent(t, 20, time.Second, 2*time.Second)
				t.Logf("%d sent, %d answered, %d checks", len(f.sent), f.answered.Load(), f.checks.Load())
			})
		})
	}
}

func TestOutgoingChecksDoNotGrowWithTheBacklog(t *testing.T) {
	var checks []int64
	for _, calls := range []int{50, 5000} {
		withFleet(t, func(t *testing.T, f *fleet) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			f.queue(ctx, f.worker(pace.Options{Rate: "60/min", MaxWait: 2 * time.Hour}), calls)
			time.Sleep(30 * time.Second)
			checks = append(checks, f.checks.Load())
			if _, err := callWith(ctx, f.worker(pace.Options{Rate: "60/min", MaxWait: time.Second})); err != nil {
				t.Errorf("a quiet worker beside %d calls: %v", calls, err)
			}
		})
	}
	if !slices.Equal(checks, []int64{60, 60}) {
		t.Errorf("%v checks, want two for each of 30 calls", checks)
	}
}

func TestOutgoingWorkerUsesTheWholeRate(t *testing.T) {
	machine.Sweep(t)
	for _, c := range []struct {
		rate                      string
		count                     int
		window, roundTrip, maxGap time.Duration
	}{
		{"20/s", 20, time.Second, 300 * time.Millisecond, 55 * time.Millisecond},
		{"1000/s", 1000, time.Second, 20 * time.Millisecond, 1100 * time.Microsecond},
		{"1200/30min", 1200, 30 * time.Minute, 0, 1600 * time.Millisecond},
	} {
		withFleet(t, func(t *testing.T, f *fleet) {
			f.roundTrip = c.roundTrip
			f.queue(t.Context(), f.worker(pace.Options{Rate: c.rate, MaxWait: 2 * time.Hour}), 2*c.count)
			f.wantSent(t, c.count, c.window, c.maxGap)
			if len(f.sent) != 2*c.count {
				t.Errorf("%s: %d calls were sent", c.rate, len(f.sent))
			}
		})
	}
}

func TestOutgoingCallsFailEarlyBesideOtherWorkers(t *testing.T) {
	withFleet(t, func(t *testing.T, f *fleet) {
		var failed atomic.Int64
		for range 4 {
			worker := f.worker(pace.Options{Rate: "5/s"})
			for range 200 {
				f.calls.Go(func() {
					if _, err := callWith(t.Context(), worker); errors.Is(err, pace.ErrLimited) {
						failed.Add(1)
					}
				})
			}
		}
		time.Sleep(35 * time.Second)
		early := failed.Load()
		f.wantSent(t, 5, time.Second, time.Second)
		if len(f.sent) < 270 || early < 500 {
			t.Errorf("%d calls were sent, and %d failed early; a minute has 278 turns", len(f.sent), early)
		}
	})
}

func TestOutgoingBurstsBesideTurns(t *testing.T) {
	withFleet(t, func(t *testing.T, f *fleet) {
		f.queue(t.Context(), f.worker(pace.Options{Rate: "20/s", Burst: true}), 200)
		f.queue(t.Context(), f.worker(pace.Options{Rate: "20/s"}), 200)
		f.wantSent(t, 20, time.Second, 1100*time.Millisecond)
		if len(f.sent) != 400 || !f.sent[19].Equal(f.sent[0]) {
			t.Errorf("%d calls were sent, the first 20 in %v", len(f.sent), f.sent[19].Sub(f.sent[0]))
		}
	})
}

func TestOutgoingCostAndReset(t *testing.T) {
	for rate, want := range map[string]int{"1000/d": 3, "1000/h": 3, "1000/3min": 2} {
		withFleet(t, func(t *testing.T, f *fleet) {
			worker := f.worker(pace.Options{Rate: rate})
			worker.Cost = func(*http.Request) int64 { return 300 }
			for round := 1; round <= 2; round++ {
				f.queue(t.Context(), worker, 5)
				f.calls.Wait()
				_, err := f.Node().Reset(t.Context(), policy.ResetRequest{Policy: "partner", Key: "https://api.test", Inline: true})
				if err != nil || len(f.sent) != round*want {
					t.Fatalf("%s: %d calls after round %d, %v", rate, len(f.sent), round, err)
				}
			}
		})
	}
}

type endedStream struct{ grpc.ClientStream }

func (endedStream) RecvMsg(any) error { return io.EOF }

func TestOutgoingCallsHoldSlots(t *testing.T) {
	withFleet(t, func(t *testing.T, f *fleet) {
		worker := f.worker(pace.Options{Policy: "single", MaxWait: -1})
		wantHeld := func(err error) {
			t.Helper()
			time.Sleep(time.Minute)
			if _, next := callWith(t.Context(), worker); err != nil || !errors.Is(next, pace.ErrLimited) {
				t.Fatalf("got %v, and then %v", err, next)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, end := range []func(io.ReadCloser){
			func(body io.ReadCloser) { _, _ = io.ReadAll(body) },
			func(body io.ReadCloser) { body.Close() },
			func(io.ReadCloser) { cancel() },
		} {
			res, err := callWith(ctx, worker)
			wantHeld(err)
			defer res.Body.Close()
			end(res.Body)
			synctest.Wait()
		}

		opt := pace.CallOptions{Options: worker.Options}
		opt.Key = func(context.Context, string, string) string { return "https://api.test" }
		stream, err := pace.StreamClient(opt)(t.Context(), &grpc.StreamDesc{ServerStreams: true}, nil, "method",
			func(context.Context, *grpc.StreamDesc, *grpc.ClientConn, string, ...grpc.CallOption) (grpc.ClientStream, error) {
				return endedStream{}, nil
			})
		wantHeld(err)
		_ = stream.RecvMsg(nil)
		for range 2 {
			err := pace.UnaryClient(opt)(t.Context(), "method", nil, nil, nil,
				func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
					wantHeld(nil)
					return nil
				})
			if err != nil {
				t.Error(err)
			}
		}
	})
}

package limit_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/limit"
)

func TestWaitServesInOrder(t *testing.T) {
	const callers = 100
	for rate, secondOf := range map[string]func(i int) int{
		"2/2s":         func(i int) int { return max(i-1, 0) },
		"2/2s paced":   func(i int) int { return i },
		"2/2s sliding": func(i int) int { return i / 2 * 2 },
	} {
		synctest.Test(t, func(t *testing.T) {
			embedded := open(t, limit.Config{Rate: rate})
			for _, l := range []*limit.Limiter{embedded, open(t, limit.Config{Rate: rate, Using: embedded.Node()})} {
				var wg sync.WaitGroup
				start := time.Now()
				for i := range callers {
					wg.Go(func() {
						err := l.Wait(t.Context(), "ann")
						if at := time.Since(start); err != nil || int(at.Seconds()) != secondOf(i) {
							t.Errorf("%s: caller %d returns %v after %v, want %d s", rate, i, err, at, secondOf(i))
						}
					})
					synctest.Wait()
				}
				wg.Wait()
			}
			for _, p := range embedded.Node().Stats().Policies {
				if p.Allowed != callers || p.Denied > callers {
					t.Errorf("%s: %d checks allowed and %d denied for %d callers", rate, p.Allowed, p.Denied, callers)
				}
			}
		})
	}
}

func TestWaitGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, limit.Config{Rate: "1/s", Burst: 3})
		wait := func(ctx context.Context, n int, want error, after time.Duration) {
			t.Helper()
			start := time.Now()
			if err := l.WaitN(ctx, "ann", n); !errors.Is(err, want) || time.Since(start).Round(time.Millisecond) != after {
				t.Errorf("got %v after %v, want %v after %v", err, time.Since(start), want, after)
			}
		}
		ctx := t.Context()
		short, cancel := context.WithTimeout(ctx, 2500*time.Millisecond)
		wait(ctx, 4, policy.ErrInvalid, 0)
		wait(ctx, 3, nil, 0)
		wait(short, 3, context.DeadlineExceeded, 0)

		go wait(short, 2, context.Canceled, time.Second)
		synctest.Wait()
		wait(short, 1, context.DeadlineExceeded, 0) // behind the other caller
		wait(ctx, 4, policy.ErrInvalid, 0)
		time.AfterFunc(time.Second, cancel)
		wait(ctx, 3, nil, 3*time.Second) // those who gave up have cost nothing
		if must(l.Allow(ctx, "ann")) {
			t.Error("Allow does not share the counts of Wait")
		}
		go wait(ctx, 3, policy.ErrUnavailable, time.Second)
		time.Sleep(time.Second)
		l.Close()
		synctest.Wait()
	})
}

func TestWaitEndsWhenLimitsAreOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, limit.Config{Rate: "1/d"})
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				if err := l.Wait(t.Context(), "ann"); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Minute + time.Second)
		must(l.Node().TurnLimitsOff(t.Context(), "", time.Time{}, ""))
		start := time.Now()
		wg.Wait()
		if waited := time.Since(start); waited > 3*time.Second {
			t.Errorf("the callers return %v after limits were turned off, want at most 3s", waited)
		}
	})
}

func TestWaitAtDaemon(t *testing.T) {
	remote := startDaemon(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	for _, algorithm := range []string{"", " sliding", " paced"} {
		brief := open(t, limit.Config{Rate: "1/10ms" + algorithm, Remote: remote})
		daily := open(t, limit.Config{Rate: "1/d" + algorithm, Remote: remote})
		for i, l := range []*limit.Limiter{brief, brief, brief, daily} {
			if err := l.Wait(ctx, "ann"); err != nil {
				t.Errorf("%q, call %d: %v", algorithm, i, err)
			}
		}
		if err := daily.Wait(ctx, "ann"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%q: got %v, want DeadlineExceeded", algorithm, err)
		}
	}
}

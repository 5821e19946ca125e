package stall

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// blocked returns an operation that returns when release is called.
func blocked() (op func() error, release func()) {
	c := make(chan struct{})
	return func() error { <-c; return nil }, func() { close(c); synctest.Wait() }
}

func TestOnlyTheFirstCallerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := Guard{Dir: t.TempDir(), Timeout: time.Second}
		op, release := blocked()
		start := time.Now()
		undone := false
		if err := g.Do(op, func() { undone = g.Hangs() }); !errors.Is(err, ErrHung) {
			t.Fatal(err)
		}
		err := g.Do(func() error { panic("it would overtake the abandoned write") }, nil)
		if !errors.Is(err, ErrHung) || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		release()
		if err := g.Do(func() error { return nil }, nil); err != nil || !undone {
			t.Errorf("after the recovery: %v; undone before it: %v", err, undone)
		}
	})
}

func TestSlowOperationOnAWorkingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := Guard{Dir: t.TempDir(), Timeout: time.Second}
		slow := func() error {
			time.Sleep(3 * time.Second)
			return nil
		}
		if err := errors.Join(g.DoLong(0, slow, nil), g.Outlast(time.Second, slow)); err != nil {
			t.Error(err)
		}
		if err := g.DoLong(2*time.Second, slow, nil); !errors.Is(err, ErrHung) {
			t.Errorf("beyond its limit: %v", err)
		}
		time.Sleep(time.Second)
	})
}

func TestWaitersGiveUpWhenTheDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := Guard{Dir: t.TempDir(), Timeout: time.Second}
		op, release := blocked()
		defer release()
		var waiters sync.WaitGroup
		start := time.Now()
		want := func(after time.Duration, err error) {
			if took := time.Since(start); !errors.Is(err, ErrHung) || took < after || took > after+time.Second {
				t.Errorf("%v after %v, want %v", err, took, after)
			}
		}
		waiters.Go(func() { want(time.Second, g.DoLong(0, op, nil)) })
		waiters.Go(func() { want(6*time.Second, g.Outlast(5*time.Second, op)) })
		want(time.Second, g.Do(op, nil))
		waiters.Wait()
	})
}

func TestWatchLeavesNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := Guard{Dir: t.TempDir(), Timeout: time.Second}
		ctx, cancel := context.WithTimeout(t.Context(), 3*probeInterval)
		defer cancel()
		g.Watch(ctx)
		if files, err := os.ReadDir(g.Dir); err != nil || len(files) > 0 {
			t.Errorf("got %v, %v, want an empty directory", files, err)
		}
	})
}

func TestBusyProcessWaitsLonger(t *testing.T) {
	defer func(original func() time.Duration) { slackNow = original }(slackNow)
	slackNow = func() time.Duration { return 2 * time.Second }
	for takes, want := range map[time.Duration]error{2500 * time.Millisecond: nil, 3500 * time.Millisecond: ErrHung} {
		synctest.Test(t, func(t *testing.T) {
			g := Guard{Timeout: time.Second}
			err := g.Do(func() error {
				time.Sleep(takes)
				return nil
			}, nil)
			if !errors.Is(err, want) {
				t.Errorf("a write of %v: got %v, want %v", takes, err, want)
			}
			time.Sleep(takes)
		})
	}
}

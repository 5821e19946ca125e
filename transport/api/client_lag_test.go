package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOwnLagDoesNotCount(t *testing.T) {
	forEachAsk(t, func(t *testing.T, ask askFunc) {
		f := newScriptedCluster(t, ClientConfig{}, admits)
		f.timed(t, ask) // the last measurement precedes the spike
		synctest.Wait()
		f.cpu.lag.Store(int64(time.Second))
		for range 5 {
			if d, took := f.timed(t, ask); d.Degraded || took < time.Second {
				t.Fatalf("after %v: %+v, want the node's late answer", took, d)
			}
		}
		f.cpu.lag.Store(0)
		time.Sleep(15 * time.Second)
		f.nodes[0].set(hangs)
		if d, took := f.timed(t, ask); !d.Degraded || took != defaultDeadline {
			t.Errorf("after the spike: %+v after %v, want the fallback after %v", d, took, defaultDeadline)
		}
	})
}

func TestSlackIsBounded(t *testing.T) {
	forEachAsk(t, func(t *testing.T, ask askFunc) {
		f := newScriptedCluster(t, ClientConfig{}, admits)
		f.cpu.lag.Store(int64(time.Minute))
		if d, took := f.timed(t, ask); !d.Degraded || took != 16300*time.Millisecond {
			t.Errorf("%+v after %v, want the fallback after 16.3 s", d, took)
		}
	})
}

func TestExplicitDeadlinesDoNotGrow(t *testing.T) {
	forEachAsk(t, func(t *testing.T, ask askFunc) {
		f := newScriptedCluster(t, ClientConfig{Deadline: defaultDeadline}, admits)
		f.cpu.lag.Store(int64(time.Second))
		if d, took := f.timed(t, ask); !d.Degraded || took != defaultDeadline {
			t.Errorf("Deadline: %+v after %v", d, took)
		}
		for _, own := range []time.Duration{defaultDeadline / 2, 2 * defaultDeadline} {
			f := newScriptedCluster(t, ClientConfig{}, admits)
			f.cpu.lag.Store(int64(time.Second))
			ctx, cancel := context.WithTimeout(t.Context(), own)
			began := time.Now()
			if _, err := ask(f.Client, ctx, someCheck); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != own {
				t.Errorf("a context of %v: %v after %v", own, err, time.Since(began))
			}
			cancel()
		}
	})
}

func TestOnlyDefaultSettleDeadlineGrows(t *testing.T) {
	for _, configured := range []time.Duration{0, defaultSettleDeadline} {
		synctest.Test(t, func(t *testing.T) {
			f := newScriptedCluster(t, ClientConfig{SettleDeadline: configured}, admitsAfter(4500*time.Millisecond))
			f.cpu.lag.Store(int64(time.Second))
			if err := f.Cancel(t.Context(), "r"); (err == nil) != (configured == 0) {
				t.Errorf("SettleDeadline %v: %v", configured, err)
			}
		})
	}
}

func TestPausedProcessGetsOneGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLagTracker(func() {})
		x := timeoutOf(0, defaultDeadline).from(t.Context(), time.Now())
		time.Sleep(2 * time.Second)
		resumed := time.Now()
		for range 3 {
			ctx, cancel := p.until(t.Context(), x)
			<-ctx.Done()
			cancel()
		}
		if took := time.Since(resumed); took != resumeGrace {
			t.Errorf("waited %v, want %v", took, resumeGrace)
		}
	})
}

package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTickersAreAligned(t *testing.T) {
	for _, every := range []time.Duration{Rest, time.Second} {
		for _, start := range []time.Duration{0, 1, 37 * time.Millisecond, Rest - 1} {
			synctest.Test(t, func(t *testing.T) {
				zero := time.Now()
				time.Sleep(start)
				ticks := NewTicker(every)
				defer ticks.Stop()
				for want := every; want < 4*every; want += every {
					if at := (<-ticks.C).Sub(zero); at != want {
						t.Errorf("started at %v: a tick at %v, want %v", start, at, want)
					}
					time.Sleep(3 * time.Millisecond) // the receiver is late
					ticks.Next()
				}
			})
		}
	}
}

func TestUntilTick(t *testing.T) {
	const ms = time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(737 * ms)
		for interval, want := range map[time.Duration]time.Duration{
			50 * ms: 13 * ms, 200 * ms: 63 * ms, 250 * ms: 13 * ms, 500 * ms: 263 * ms, time.Second: 263 * ms,
			5 * time.Second: 4263 * ms, 300 * ms: 263 * ms, 1500 * ms: 1463 * ms,
		} {
			if got := UntilTick(interval); got != want {
				t.Errorf("UntilTick(%v) = %v, want %v", interval, got, want)
			}
		}
	})
}

func TestAwaitTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		zero := time.Now()
		time.Sleep(37 * time.Millisecond)
		if AwaitTick(Rest); time.Since(zero) != Rest-time.Millisecond {
			t.Errorf("it returned at %v, want a millisecond before %v", time.Since(zero), Rest)
		}
	})
}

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

func TestAwaitTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		zero := time.Now()
		time.Sleep(37 * time.Millisecond)
		if AwaitTick(); time.Since(zero) != Rest-time.Millisecond {
			t.Errorf("it returned at %v, want a millisecond before %v", time.Since(zero), Rest)
		}
	})
}

package clock

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 75*time.Millisecond)
		defer cancel()
		begun := time.Now()
		var at []time.Duration
		Poll(ctx, 10*time.Millisecond, func() {
			at = append(at, time.Since(begun)/time.Millisecond)
			if len(at) == 2 {
				time.Sleep(25 * time.Millisecond) // the ticks at 30 and 40 ms are one
			}
		})
		if want := []time.Duration{10, 20, 45, 50, 60, 70}; !slices.Equal(at, want) {
			t.Errorf("called after %v ms, want %v", at, want)
		}
		if took := time.Since(begun); took != 75*time.Millisecond {
			t.Errorf("it returned after %v, want 75ms", took)
		}
	})
}

func TestPollApartKeepsItsPhaseBetweenBusyCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begun := time.Now()
		var phases []time.Duration
		PollApart(ctx, Rest, "job", nil, func() Effort {
			phases = append(phases, time.Since(begun)%Rest)
			if len(phases) < 20 && len(phases)%2 == 1 {
				return Heavy
			}
			return Light
		})
		if got := slices.Compact(phases); len(got) != 3 || got[0] != 0 || got[2] != 0 {
			t.Errorf("phases %v, want the common tick, one other phase, and the tick again", got)
		}
	})
}

func TestPollApartRestsUntilItIsWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		begun, wake := time.Now(), make(Wake, 1)
		time.AfterFunc(1250*time.Millisecond, wake.Send)
		var at []time.Duration
		PollApart(ctx, Rest, "job", wake, func() Effort {
			at = append(at, time.Since(begun)/time.Millisecond)
			return Idle
		})
		if want := []time.Duration{100, 1000, 1300, 2000}; !slices.Equal(at, want) {
			t.Errorf("called after %v ms, want %v", at, want)
		}
	})
}

func TestAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, asked := time.Now(), 0
		if err := Await(t.Context(), time.Second, func() bool { asked++; return asked == 4 }); err != nil || time.Since(begun) != 3*time.Second {
			t.Errorf("%v after %v, want nil after 3s", err, time.Since(begun))
		}
		ctx, cancel := context.WithTimeoutCause(t.Context(), 1500*time.Millisecond, errors.New("enough"))
		defer cancel()
		if err := Await(ctx, time.Second, func() bool { return false }); err == nil || err.Error() != "enough" {
			t.Errorf("%v, want the cause", err)
		}
	})
}

func TestPollWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		begun, wake := time.Now(), make(Wake, 1)
		time.AfterFunc(125*time.Millisecond, wake.Send)
		time.AfterFunc(505*time.Millisecond, wake.Send)
		var at []time.Duration
		PollWhile(ctx, 10*time.Millisecond, wake, func() bool {
			if at = append(at, time.Since(begun)/time.Millisecond); len(at) == 4 {
				wake.Send() // work that comes while it is found that there is none
			}
			return len(at) < 3
		})
		if want := []time.Duration{130, 140, 150, 510, 520}; !slices.Equal(at, want) {
			t.Errorf("called after %v ms, want %v", at, want)
		}
	})
}

func TestWatchWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		begun, wake := time.Now(), make(Wake, 1)
		time.AfterFunc(2350*time.Millisecond, wake.Send)
		var at []time.Duration
		WatchWhile(ctx, 100*time.Millisecond, wake, func() bool {
			at = append(at, time.Since(begun)/time.Millisecond)
			return len(at) == 2 // work that has arisen without a wake
		})
		if want := []time.Duration{1000, 2000, 2100, 2400, 3000}; !slices.Equal(at, want) {
			t.Errorf("called after %v ms, want %v", at, want)
		}
	})
}

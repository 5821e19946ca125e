package clock

import (
	"context"
	"time"
)

// Poll calls do at every interval, for the first time after at most one, and returns when ctx has ended. A call that takes longer than the interval
// delays the next one; calls that were missed are not made up for.
func Poll(ctx context.Context, every time.Duration, do func()) {
	ticks := NewTicker(every)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
			ticks.Next()
			do()
		}
	}
}

// PollWhile is Poll for work that is announced. It sleeps until wake receives, and then polls for as long as do says that there is more.
func PollWhile(ctx context.Context, every time.Duration, wake <-chan struct{}, do func() (more bool)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		}
		for more := true; more; more = do() {
			select {
			case <-ctx.Done():
				return
			case <-time.After(untilNext(every)):
			}
		}
	}
}

// Wake tells a loop that it has work. Make it with a capacity of one.
type Wake chan struct{}

// Send announces work. It does not block.
func (w Wake) Send() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// Rest is the interval of PollOrRest while there is nothing to do.
const Rest = 100 * time.Millisecond

// PollOrRest is Poll for work that is seldom there. While do returns true it is called only once in each Rest, until wake receives; wake may be nil. do
// is told whether it follows a rest. every has to divide Rest.
func PollOrRest(ctx context.Context, every time.Duration, wake <-chan struct{}, do func(rested bool) (rests bool)) {
	rests := false
	next := time.NewTimer(every)
	defer next.Stop()
	for {
		var woken <-chan struct{}
		if rests {
			woken = wake
		}
		select {
		case <-ctx.Done():
			return
		case <-woken:
			rests = false
		case <-next.C:
			rests = do(rests)
		}
		step := every
		if rests {
			step = Rest
		}
		next.Reset(untilNext(step))
	}
}

// Await returns nil as soon as done is true, which it asks at once and then at every interval. The error is the cause of ctx's end.
func Await(ctx context.Context, every time.Duration, done func() bool) error {
	ticks := time.NewTicker(every)
	defer ticks.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticks.C:
		}
	}
	return nil
}

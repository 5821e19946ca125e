package clock

import (
	"context"
	"hash/crc32"
	"time"
)

// Poll calls do at the given interval until ctx ends. The first call comes within one interval. A
// slow call delays the next one, and missed calls are skipped.
func Poll(ctx context.Context, interval time.Duration, do func()) {
	ticker := NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			ticker.Next()
			do()
		}
	}
}

// apartFor is how long PollApart keeps its own phase after a Heavy call. Each change of phase shortens an
// interval, so a job that is busy in every other call would otherwise run too often.
const apartFor = time.Second

// An Effort is how much a call of a job has had to do.
type Effort uint8

const (
	Idle  Effort = iota // nothing, and new work sends to the job's wake channel
	Light               // too little to delay a request
	Heavy               // enough for that
)

// PollApart is like Poll. But after a Heavy call, the calls leave the common tick for a phase that depends
// on name. Otherwise all long jobs of all nodes would run at once, and requests would find no free core. After
// an Idle call, the next comes on the second, or at the tick after wake receives. interval must divide a second.
func PollApart(ctx context.Context, interval time.Duration, name string, wake <-chan struct{}, do func() Effort) {
	phase := time.Duration(crc32.ChecksumIEEE([]byte(name)))
	next := time.NewTimer(UntilTick(interval))
	defer next.Stop()
	var apartUntil time.Time
	var woken <-chan struct{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-woken:
			woken = nil
			next.Reset(UntilTick(interval))
			continue
		case <-next.C:
		}
		select {
		case <-wake: // this call covers it
		default:
		}
		begun := time.Now()
		wait, rest := UntilTick(interval), UntilTick(time.Second)
		effort := do()
		if effort == Heavy {
			apartUntil = begun.Add(apartFor)
		}
		woken = nil
		if begun.Before(apartUntil) {
			wait = interval - (time.Duration(begun.Nanosecond())+phase)%interval
		} else if effort == Idle {
			wait, woken = rest, wake
		}
		next.Reset(wait - time.Since(begun))
	}
}

// PollWhile is like Poll, but sleeps until wake receives, and then polls for as long as do reports
// more work.
func PollWhile(ctx context.Context, interval time.Duration, wake <-chan struct{}, do func() (more bool)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
			drain(ctx, interval, do)
		}
	}
}

// WatchWhile is PollWhile for a job whose work can arise without a wake. While it sleeps, it also calls do
// on each second, when the process is awake anyway. wake may be nil.
func WatchWhile(ctx context.Context, interval time.Duration, wake <-chan struct{}, do func() (more bool)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-time.After(UntilTick(time.Second)):
			if !do() {
				continue
			}
		}
		drain(ctx, interval, do)
	}
}

// drain calls do at the given interval, until it reports no more work or ctx ends.
func drain(ctx context.Context, interval time.Duration, do func() (more bool)) {
	for more := true; more; more = do() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(UntilTick(interval)):
		}
	}
}

// A Wake signals a loop that it has work. Create it with a capacity of one.
type Wake chan struct{}

// Send signals w without blocking.
func (w Wake) Send() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// Rest is the interval of the common tick, on which the jobs of a node wake together.
const Rest = 100 * time.Millisecond

// Await returns nil as soon as done returns true. It calls done at once, and then at the given
// interval. If ctx ends first, Await returns its cause.
func Await(ctx context.Context, interval time.Duration, done func() bool) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
	}
	return nil
}

// Sleep waits for d, or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

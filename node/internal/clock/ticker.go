package clock

import "time"

// Ticker ticks in step with the wall clock. Waking a process costs more than most periodic work, so all loops of a node tick at the same instants.
// Nodes whose clocks agree also get each other's heartbeats while they are awake. Only the cost depends on the wall clock: a tick is never
// due later than one interval after Next.
type Ticker struct {
	C     <-chan time.Time
	timer *time.Timer
	every time.Duration
}

// NewTicker returns a Ticker whose first tick is set. It is in step with others if every divides Rest, or is a multiple of it.
func NewTicker(every time.Duration) *Ticker {
	timer := time.NewTimer(untilNext(every))
	return &Ticker{C: timer.C, timer: timer, every: every}
}

// Next sets the next tick. Call it after each one.
func (t *Ticker) Next() { t.timer.Reset(untilNext(t.every)) }

// Stop ends the ticks.
func (t *Ticker) Stop() { t.timer.Stop() }

// AwaitTick returns a millisecond before the next tick of all loops, within Rest. A library that is started then has its tickers in step with them.
func AwaitTick() { time.Sleep(untilNext(Rest) - time.Millisecond) }

// untilNext returns the time until the next tick: more than 0, and at most every.
func untilNext(every time.Duration) time.Duration {
	return every - time.Duration(time.Now().Nanosecond())%min(every, Rest)
}

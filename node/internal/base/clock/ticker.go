package clock

import "time"

// A Ticker ticks at instants aligned to the wall clock. Waking a process costs more than most
// periodic work, so all loops of a node tick together. Nodes with synchronized clocks also receive
// each other's heartbeats while they are awake. The wall clock affects only the cost: a tick is
// never due later than one interval after Next.
type Ticker struct {
	C        <-chan time.Time
	timer    *time.Timer
	interval time.Duration
}

// NewTicker returns a Ticker whose first tick is scheduled. UntilTick describes its alignment.
func NewTicker(interval time.Duration) *Ticker {
	timer := time.NewTimer(UntilTick(interval))
	return &Ticker{C: timer.C, timer: timer, interval: interval}
}

// Next schedules the next tick. Call it after each tick.
func (t *Ticker) Next() { t.timer.Reset(UntilTick(t.interval)) }

// Stop stops the ticker.
func (t *Ticker) Stop() { t.timer.Stop() }

// AwaitTick sleeps until a millisecond before the next tick of an interval. The tickers of a library that is
// started then are aligned with the node's.
func AwaitTick(interval time.Duration) { time.Sleep(UntilTick(interval) - time.Millisecond) }

// UntilTick returns the time until the next tick, which is positive and at most interval.
// Multiples of a second tick on the second, and so do intervals that divide a second. Other multiples of
// Rest tick on a multiple of Rest.
func UntilTick(interval time.Duration) time.Duration {
	grid := min(interval, time.Second)
	if interval%grid != 0 || time.Second%grid != 0 {
		grid = min(interval, Rest)
	}
	return interval - time.Duration(time.Now().Nanosecond())%grid
}

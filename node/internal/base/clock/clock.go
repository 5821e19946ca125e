package clock

import (
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Machine is the decision clock of a real node. It is monotonic, and includes the time during which
// the machine is suspended. Go's monotonic clock may stop then, so WatchSleep measures that time
// and Now adds it.
type Machine struct {
	base          time.Time
	slept         atomic.Int64                 // nanoseconds suspended since base
	suspendedTime func() (time.Duration, bool) // total time suspended since boot
	before        time.Duration                // time suspended before base
}

// New returns a clock that starts at 0.
func New() *Machine {
	c := &Machine{base: time.Now(), suspendedTime: suspendedTime}
	c.before, _ = suspendedTime()
	return c
}

// Now returns the current instant. It uses time.Since, which reads only the monotonic clock and is
// twice as fast as time.Now.
func (c *Machine) Now() bucket.Instant {
	return bucket.Instant(int64(time.Since(c.base)) + c.slept.Load())
}

// Ahead returns the current offset of Unix time from the clock, in nanoseconds.
func (c *Machine) Ahead() int64 {
	before := c.Now()
	wall := time.Now().UnixNano()
	return wall - int64(before+(c.Now()-before)/2)
}

// WatchSleep updates the suspended time. The node calls it at least once a second, so after a
// suspension buckets look too empty for at most a second, and never too full. It calls it ten times
// a second if membership is dynamic and the cluster is not quiet. It calls it twenty times while it
// holds leases, so one that expired during a suspension is spent for at most 50 ms. Among concurrent
// calls, the highest reading wins.
func (c *Machine) WatchSleep() {
	if total, ok := c.suspendedTime(); ok {
		for now := int64(total - c.before); ; {
			old := c.slept.Load()
			if now <= old || c.slept.CompareAndSwap(old, now) {
				return
			}
		}
	}
}

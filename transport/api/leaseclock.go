package api

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// leaseClock is a monotonic clock that runs on while the machine sleeps, which Go's may not. It takes a leap of the wall clock for a sleep.
// If that is wrong, a lease ends early, and nothing is admitted for it. The zero value starts when it is first read.
type leaseClock struct {
	read time.Time
	at   bucket.Instant
}

// leastSleep is the shortest leap that counts. An owner waits six times as long beyond the end of a whole lease.
const leastSleep = 10 * time.Millisecond

func (c *leaseClock) now() bucket.Instant {
	t := time.Now()
	if c.at == 0 { // which means "never" to a borrower
		c.at, c.read = 1, t
	}
	c.advance(t.Sub(c.read), time.Duration(t.UnixNano()-c.read.UnixNano()))
	c.read = t
	return c.at
}

func (c *leaseClock) advance(monotonic, wall time.Duration) {
	if wall >= monotonic+leastSleep {
		monotonic = wall
	}
	c.at += bucket.Instant(monotonic)
}

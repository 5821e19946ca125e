package api

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// leaseClock is a monotonic clock that keeps running while the machine is suspended, which Go's
// monotonic clock may not. It treats a forward jump of the wall clock as a suspension. A false
// positive only makes a lease expire early, and never over-admits. The zero value starts on its
// first use.
type leaseClock struct {
	lastRead time.Time
	at       bucket.Instant
}

// minClockJump is the smallest jump that counts as a suspension. An owner's grace period after a
// full-length lease is six times as long.
const minClockJump = 10 * time.Millisecond

func (c *leaseClock) now() bucket.Instant {
	t := time.Now()
	if c.at == 0 { // a Borrower treats instant 0 as "never"
		c.at, c.lastRead = 1, t
	}
	c.advance(t.Sub(c.lastRead), time.Duration(t.UnixNano()-c.lastRead.UnixNano()))
	c.lastRead = t
	return c.at
}

func (c *leaseClock) advance(monotonic, wall time.Duration) {
	if wall >= monotonic+minClockJump {
		monotonic = wall
	}
	c.at += bucket.Instant(monotonic)
}

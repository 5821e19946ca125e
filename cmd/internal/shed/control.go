package shed

import "time"

const (
	// window is the period after which the limit is adapted.
	window = 250 * time.Millisecond
	// onset is how long an overload lasts before anything is refused.
	onset = time.Second
	// release is the time without a refusal after which the limit is lifted.
	release = 3 * time.Second
	// minLimit is the number of checks that may always be in flight.
	minLimit = 128
)

// A sample describes one window.
type sample struct {
	arrived   int64 // checks that were admitted
	finished  int64 // checks that were admitted and have ended
	late      int64 // those of them whose answer was late
	abandoned int64 // those of them whose caller had left
	refused   int64
	peak      int64 // most checks in flight
	starved   bool  // the process has waited for its CPU
}

func (s sample) isOverloaded() bool { return s.starved && s.peak > minLimit && 5*s.late > s.finished }

// isDraining reports whether the backlog shrinks by itself, as it does after a burst.
func (s sample) isDraining() bool { return 2*s.arrived < s.finished }

// A controller derives the limit on checks in flight from samples. The zero value sets no limit.
type controller struct {
	limit  int64
	strain time.Duration // rises during an overload, and falls more slowly otherwise
	calm   time.Duration // since the last refusal or overload
}

func (c *controller) observe(s sample) {
	c.calm += window
	if s.refused > 0 || s.isOverloaded() {
		c.calm = 0
	}
	switch {
	case c.calm >= release:
		*c = controller{}
	case c.limit == 0 && (!s.isOverloaded() || s.isDraining()):
		c.strain = max(0, c.strain-window/4) // callers that time out back off, so an overload comes in waves
	case c.limit == 0:
		c.strain += window
		if c.strain >= onset {
			c.limit = max(minLimit, s.peak/2)
		}
	case s.isOverloaded() && 2*s.late > s.finished:
		c.limit = max(minLimit, min(c.limit, s.peak)*4/5)
	case s.isOverloaded(): // a single pause, as for garbage collection, makes that many late
	case s.refused > 0 && s.starved:
		c.limit += c.limit / 10
	case s.refused > 0:
		c.limit += c.limit / 2
	}
}

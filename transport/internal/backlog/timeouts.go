package backlog

import "time"

// minTimeouts is how many separate cancellations in a row show a hidden timeout.
const minTimeouts = 3

// hiddenTimeouts detects that the calls of one Backlog run into timeouts that are not their Deadline.
// Oldest first, an overloaded backlog would then send each call just too late for its answer.
//
// A cancellation alone proves nothing. Calls must be cancelled one after another with no answer in
// between, and no call may grow older than they did.
type hiddenTimeouts struct {
	ages    samples       // of the latest cancelled calls
	longest time.Duration // of all of them
}

// shortest returns the shortest timeout that more than one call has run into, or Never. h may be nil.
func (h *hiddenTimeouts) shortest(now time.Duration) time.Duration {
	if h == nil || len(h.ages.get(now)) < minTimeouts {
		return Never
	}
	return h.ages.get(now)[1]
}

// observe forgets the timeouts if a call of this age disproves them. h may be nil.
func (h *hiddenTimeouts) observe(age, now time.Duration) {
	if h != nil && (age > h.longest+tolerance || len(h.ages.get(now)) == 0) {
		*h = hiddenTimeouts{}
	}
}

// End records that the provider has answered c, or that its caller has cancelled it.
func (c *Call) End(cancelled bool, now time.Duration) {
	h := c.timeouts
	if h == nil {
		return
	}
	age := now - c.Start
	switch {
	case cancelled:
		h.longest = max(h.longest, age)
		if now-h.ages.at > tolerance { // calls that are cancelled together count once
			h.ages.add(age, now)
		}
	case h.shortest(now) == Never:
		*h = hiddenTimeouts{}
	default:
		h.observe(age, now)
	}
}

// HasTimedOut reports whether c has reached its deadline or a hidden timeout.
func (c *Call) HasTimedOut(now time.Duration) bool {
	return now+tolerance >= min(c.Deadline, c.Start+c.timeouts.shortest(now))
}

// yield extends the wait of c by the longest time for which younger calls may go first. If c has no
// timeout after all, it must not fail because of them.
func (c *Call) yield(now time.Duration) {
	if !c.yielded && c.timeouts.shortest(now) != Never {
		c.yielded = true
		c.Until += c.timeouts.longest + tolerance
	}
}

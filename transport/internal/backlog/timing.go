package backlog

import (
	"slices"
	"time"
)

const (
	maxSamples = 8
	sampleLife = time.Minute // so that a wrong estimate cannot stop the calls that would correct it
	tolerance  = 100 * time.Millisecond
)

// Timing learns how long a provider takes to answer. The zero value has learned nothing.
type Timing struct{ answers samples }

type samples struct {
	latest, sorted []time.Duration
	at             time.Duration
}

func (s *samples) add(d, now time.Duration) {
	kept := min(len(s.get(now)), maxSamples-1)
	s.latest = append(s.latest[len(s.latest)-kept:], d)
	s.sorted = append(s.sorted[:0], s.latest...)
	slices.Sort(s.sorted)
	s.at = now
}

func (s *samples) get(now time.Duration) []time.Duration {
	if now-s.at > sampleLife {
		return nil
	}
	return s.sorted
}

// Answered records how long a call was at the provider.
func (t *Timing) Answered(took, now time.Duration) { t.answers.add(took, now) }

// Cutoff returns the last instant at which c can be sent and still be answered before its deadline.
func (t *Timing) Cutoff(c *Call, now time.Duration) time.Duration {
	if c.Deadline == Never {
		return Never
	}
	return c.Start + t.usable(c.Deadline-c.Start, now)
}

// Left returns how much longer c may wait.
func (t *Timing) Left(c *Call, now time.Duration) time.Duration {
	return max(min(c.Until, t.Cutoff(c, now))-now, 0)
}

// usable returns the part of a timeout that a call may spend waiting.
func (t *Timing) usable(timeout, now time.Duration) time.Duration {
	answers := t.answers.get(now)
	if len(answers) == 0 {
		return timeout - min(timeout/4, time.Second)
	}
	answer := answers[len(answers)*3/4] // one call that hangs does not count
	if answer >= timeout {
		return timeout / 2
	}
	return timeout - answer - min(answer/2+tolerance, (timeout-answer)/2)
}

// safeAge returns the age up to which c is probably answered before a hidden timeout, or Never.
func (t *Timing) safeAge(c *Call, now time.Duration) time.Duration {
	timeout := c.timeouts.shortest(now)
	if timeout == Never {
		return Never
	}
	return t.usable(timeout, now)
}

// QueueTime returns how long c should wait in a policy's queue, where it cannot pass on its place.
func (t *Timing) QueueTime(c *Call, now time.Duration) time.Duration {
	return min(t.Left(c, now), max(c.Start+t.safeAge(c, now)-now, 0))
}

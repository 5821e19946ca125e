package bucket

import "math/bits"

// A pacer's State is a token bucket with a capacity of 0. Its negative level is the backlog: the
// cost that has been admitted but has not yet drained at the pacer's rate. A request may proceed
// once the backlog ahead of it has drained.

// maxBacklog returns the largest backlog behind which a request is still admitted, as whole tokens
// (at most Burst) plus a fraction in units of 1/Per. l must have a rate.
func (l *Limit) maxBacklog() (tokens int64, frac uint64) {
	hi, lo := bits.Mul64(uint64(l.MaxWait), uint64(l.Count))
	per := uint64(l.Per)
	if hi >= per {
		return l.Burst, 0
	}
	q, r := bits.Div64(hi, lo, per)
	if q >= uint64(l.Burst) {
		return l.Burst, 0
	}
	return int64(q), r
}

// queueRoom returns maxBacklog minus the current backlog, as whole tokens plus a fraction in units
// of 1/Per, which may exceed one token. A request of any cost is admitted if the sum is not
// negative.
func (s State) queueRoom(l *Limit) (tokens int64, frac uint64) {
	queue, part := l.maxBacklog()
	return queue + s.Tokens, s.Frac + part
}

// takePaced is afterTake for a pacer.
func (s State) takePaced(l *Limit, now Instant, cost int64) (State, Decision) {
	s = s.refilledTo(l, 0, now)
	d := s.decidePaced(l, cost)
	if d.Allowed {
		s.Tokens -= cost
		d.Remaining = s.pacerRemaining(l)
	}
	d.ResetAfter = l.timeFor(uint64(-s.Tokens), s.Frac)
	return s, d
}

// decidePaced returns the decision of an up-to-date pacer. For an admitted request, RetryAfter is
// how long it must wait.
func (s State) decidePaced(l *Limit, cost int64) Decision {
	switch {
	case cost == 0:
		return Decision{Allowed: true, Remaining: s.pacerRemaining(l)}
	case l.Count == 0:
		return Decision{}
	}
	tokens, frac := s.queueRoom(l)
	if tokens >= 0 || tokens == -1 && frac >= uint64(l.Per) {
		return Decision{Allowed: true, Remaining: s.pacerRemaining(l), RetryAfter: l.timeFor(uint64(-s.Tokens), s.Frac)}
	}
	return Decision{RetryAfter: l.timeFor(uint64(-tokens), frac)}
}

// pacerRemaining returns how many requests of cost 1 an up-to-date pacer would admit.
func (s State) pacerRemaining(l *Limit) int64 {
	if l.Count == 0 {
		return 0
	}
	tokens, frac := s.queueRoom(l)
	if frac >= uint64(l.Per) {
		tokens++
	}
	return min(max(tokens+1, 0), MaxTokens)
}

package bucket

import (
	"math/bits"
	"time"
)

// State is the level of one limit at some instant. The fields are documented for a token bucket,
// whose level is exactly Tokens + Frac/Limit.Per. Other algorithms use the fields differently, and
// are accessed through a Group.
//
// A State contains neither pointers nor its limit, so that many can be packed into a flat array.
// The caller passes the same Limit to every method, and calls Adopt when the limit changes. Methods
// neither modify nor retain the Limit.
//
// The zero State is empty at instant 0. Use Full for a new key. A State is not safe for concurrent
// use.
type State struct {
	// Tokens is the whole part of the level. It is at most the burst.
	Tokens int64
	// Frac is the fractional part of the level, in units of 1/Per tokens. It grows by Count per
	// nanosecond. It is less than Per, and 0 while the bucket is full.
	Frac uint64
	// Last is the latest instant seen. Refill starts from it, so a clock that steps back adds no
	// tokens.
	Last Instant
}

// Full returns the state of a new key: a bucket that is full at now.
func Full(l *Limit, now Instant) State { return State{Tokens: l.Burst, Last: now} }

// Take consumes cost tokens at now if the bucket holds them. A denial only advances Last. The cost
// ranges from 0, which is always allowed, to MaxTokens. The Decision describes the bucket after the
// call.
func (s *State) Take(l *Limit, now Instant, cost int64) (d Decision) {
	*s, d = s.afterTake(l, now, cost)
	return d
}

// afterTake is Take by value, so that the state and the decision stay in registers.
func (s State) afterTake(l *Limit, now Instant, cost int64) (State, Decision) {
	s = s.refilled(l, now)
	d := s.decide(l, cost)
	if d.Allowed {
		s.Tokens -= cost
		d.Remaining = max(s.Tokens, 0)
	}
	d.ResetAfter = s.untilFull(l)
	return s, d
}

// Look is like Take but consumes nothing. Remaining and ResetAfter describe the bucket as it is.
func (s State) Look(l *Limit, now Instant, cost int64) Decision {
	s = s.refilled(l, now)
	d := s.decide(l, cost)
	d.ResetAfter = s.untilFull(l)
	return d
}

// Refill advances the bucket to now. It never lowers the level, even if that is above the burst.
func (s *State) Refill(l *Limit, now Instant) { *s = s.refilled(l, now) }

// refilled returns the bucket advanced to now.
func (s State) refilled(l *Limit, now Instant) State { return s.refilledTo(l, l.Burst, now) }

// refilledTo returns the bucket advanced to now, refilling no further than capacity.
func (s State) refilledTo(l *Limit, capacity int64, now Instant) State {
	if now <= s.Last {
		return s
	}
	elapsed := uint64(now) - uint64(s.Last) // exact even where now - Last would overflow
	s.Last = now
	if l.Count == 0 || s.Tokens >= capacity {
		return s
	}
	hi, lo := bits.Mul64(elapsed, uint64(l.Count))
	lo, carry := bits.Add64(lo, s.Frac, 0)
	hi += carry
	per, headroom := uint64(l.Per), uint64(capacity-s.Tokens)
	arrived, frac := headroom, uint64(0) // stands if more than 2^64 tokens have arrived
	switch {
	case hi == 0 && lo < per: // division is slow, and a busy bucket seldom needs it
		arrived, frac = 0, lo
	case hi == 0:
		arrived, frac = lo/per, lo%per
	case hi < per:
		arrived, frac = bits.Div64(hi, lo, per)
	}
	if arrived >= headroom {
		s.Tokens, s.Frac = capacity, 0
		return s
	}
	s.Tokens += int64(arrived)
	s.Frac = frac
	return s
}

// Adopt switches the bucket from limit old to l at now, and keeps its usage: a larger burst grants
// the difference, and a smaller one can leave the level below zero. The fractional token is rounded
// down.
func (s *State) Adopt(old, l *Limit, now Instant) {
	s.Refill(old, now)
	if s.Tokens >= old.Burst {
		s.Tokens, s.Frac = l.Burst, 0
		return
	}
	s.Tokens += l.Burst - old.Burst
	s.rescale(old, l)
}

// IsFull reports whether the bucket is full at now and has seen no later instant. Such a bucket is
// equivalent to an unused one.
func (s State) IsFull(l *Limit, now Instant) bool {
	s = s.refilled(l, now)
	return s.Tokens >= l.Burst && s.Last <= now
}

// decide returns the decision for a bucket that is already refilled. The caller sets ResetAfter,
// which depends on whether the cost is consumed.
func (s State) decide(l *Limit, cost int64) Decision {
	d := Decision{Remaining: max(s.Tokens, 0)}
	switch {
	case cost <= s.Tokens || cost == 0:
		d.Allowed = true
	case cost <= l.Burst && l.Count != 0: // otherwise the cost never fits
		d.RetryAfter = l.timeFor(uint64(cost-s.Tokens), s.Frac)
	}
	return d
}

func (s State) untilFull(l *Limit) time.Duration {
	if s.Tokens >= l.Burst {
		return 0
	}
	return l.timeFor(uint64(l.Burst-s.Tokens), s.Frac)
}

// StateFrom reconstructs a token bucket from a Decision that Look or Take returned at now. Because
// ResetAfter is rounded up, the level may be too low by one nanosecond of refill.
func StateFrom(l *Limit, d Decision, now Instant) State {
	s := State{Tokens: d.Remaining, Last: now}
	if s.Tokens >= l.Burst || l.Count == 0 {
		return s
	}
	hi, lo := bits.Mul64(uint64(l.Burst-s.Tokens), uint64(l.Per))
	refillHi, refillLo := bits.Mul64(uint64(max(d.ResetAfter, 0)), uint64(l.Count))
	lo, borrow := bits.Sub64(lo, refillLo, 0)
	hi, borrow = bits.Sub64(hi, refillHi, borrow)
	per := uint64(l.Per)
	switch {
	case borrow != 0 && s.Tokens > 0: // ResetAfter was rounded up
	case borrow != 0: // the bucket is in debt, which Remaining does not show
		lo, borrow = bits.Sub64(0, lo, 0)
		hi, _ = bits.Sub64(0, hi, borrow)
		if hi < per {
			debt, part := bits.Div64(hi, lo, per)
			if part != 0 {
				debt, s.Frac = debt+1, per-part
			}
			if debt > MaxTokens { // the largest possible debt
				debt, s.Frac = MaxTokens, 0
			}
			s.Tokens = -int64(debt)
		}
	case hi != 0 || lo >= per: // d does not belong to this limit
	default:
		s.Frac = lo
	}
	return s
}

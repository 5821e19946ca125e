package bucket

import "time"

// A Decision is the result of checking one limit. It depends only on the state, limit, instant and
// cost. It is kept to four machine words so that it is passed in registers.
type Decision struct {
	// Allowed reports whether the cost was available.
	Allowed bool
	// Remaining is the number of whole tokens left, never negative.
	Remaining int64
	// RetryAfter is the exact time until the same cost fits, if nothing else consumes tokens. It is
	// 0 if the cost never fits. For an allowed request it is the wait that a pacer imposes, and
	// otherwise 0. It saturates at about 292 years. If the clock has stepped back, RetryAfter and
	// ResetAfter count from the latest instant seen.
	RetryAfter time.Duration
	// ResetAfter is the time until the bucket is full, if nothing consumes tokens. It is 0 if the
	// bucket is full or does not refill.
	ResetAfter time.Duration
}

// Never reports whether d is a denial that waiting cannot resolve, because the cost exceeds the
// burst or the bucket does not refill.
func (d Decision) Never() bool { return !d.Allowed && d.RetryAfter == 0 }

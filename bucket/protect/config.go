package protect

import "time"

// Config configures a Controller. A field that is zero or out of range gets its default.
type Config struct {
	// Most is the upper bound on the limit. The default, 2^30, is unbounded in practice.
	Most int64
	// Errors is the fraction of calls that may fail, beyond the baseline's failure rate, before the
	// limit shrinks. The default is 0.2.
	Errors float64
	// Breaker is the fraction of failed calls that opens the breaker. The default is 0.95.
	Breaker float64
}

const maxLimit = 1 << 30

func (c Config) withDefaults() Config {
	if c.Most <= 0 || c.Most > maxLimit {
		c.Most = maxLimit
	}
	if !isFraction(c.Errors) {
		c.Errors = 0.2
	}
	if !isFraction(c.Breaker) {
		c.Breaker = 0.95
	}
	return c
}

func isFraction(x float64) bool { return x > 0 && x <= 1 }

// Learned is the state that a Controller passes on to its successor. The zero value means that
// nothing is known.
type Learned struct {
	// Limit is the number of calls that may be in flight. A Controller reports at least 1, even
	// while Open.
	Limit int64
	// Usual is the median latency without overload, and Quickest its 10th percentile. Both are 0
	// until they have been measured.
	Usual, Quickest time.Duration
	// Open reports whether the breaker is open.
	Open bool
}

// Outcome describes how a call ended.
type Outcome uint8

const (
	Succeeded Outcome = iota // the backend responded
	Failed                   // the backend was unreachable, timed out, or is broken or overloaded
	Unknown                  // the call was never sent, or its outcome was not reported
	Abandoned                // the caller gave up; a failure only if it had waited long enough
)

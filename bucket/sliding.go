package bucket

import (
	"math"
	"time"
)

// A sliding window records its admissions in a Log. Up to a limit of MaxLogged, each instant has
// its own entry and the window is exact.
//
// In a larger window, an entry collects all admissions for a sixteenth of the window, starting with
// its first. It expires one window after the end of that interval. So no interval of the window's
// length exceeds the limit, and a token expires at most a sixteenth of the window late. A client
// that is always at the limit gets at least 16/17 of it in the long run. A key has at most 17
// entries, regardless of its limit. Encoding ends the newest interval early, which is still after
// its last admission.

// entriesInWindow is the number of intervals into which a large window is divided.
const entriesInWindow = 16

// entryEnd returns the last instant that an entry created at now covers.
func (l *Limit) entryEnd(now Instant) Instant {
	if l.Burst <= MaxLogged {
		return now
	}
	// Truncate to microseconds, the resolution of the Redis clock, so that Redis decides
	// identically.
	if end := now + Instant((l.Per / entriesInWindow).Truncate(time.Microsecond)); end >= now {
		return end
	}
	return math.MaxInt64
}

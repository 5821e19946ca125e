package redis

import (
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// maxMicros bounds periods, in microseconds, and the factors that the script multiplies. It is 71
// years.
const maxMicros = 1 << 51

// WhyNot returns the reason why the script cannot decide a valid limit exactly as package bucket
// does, or "" if it can. The clock of Redis counts microseconds, and Lua numbers are exact only up
// to 2^53.
func WhyNot(l *bucket.Limit) string {
	if l.Burst > maxMicros {
		return fmt.Sprintf("it admits %d at a time, want at most %d", l.Burst, int64(maxMicros))
	}
	switch l.Algorithm {
	case bucket.TokenBucket, bucket.Pacer:
		if l.Burst > 0 && l.Count == 0 {
			return "it never refills, so Redis would have to keep it forever"
		}
		if _, per := perMicro(l); per >= maxMicros {
			return fmt.Sprintf("%d tokens in %v is a ratio too large for Redis to compute exactly: use a rounder rate",
				l.Count, l.Per)
		}
	case bucket.CalendarWindow:
	default:
		switch {
		case l.Per%time.Microsecond != 0:
			return fmt.Sprintf("a window of %v, want whole microseconds, the resolution of the Redis clock", l.Per)
		case l.Per/time.Microsecond >= maxMicros:
			return fmt.Sprintf("a window of %v, want less than 71 years", l.Per)
		}
	}
	return ""
}

// perMicro returns the refill rate in lowest terms: count tokens every per microseconds. It returns
// 0, 1 for a limit that never refills.
func perMicro(l *bucket.Limit) (count, per int64) {
	r := l.Reduced()
	if r.Count == 0 {
		return 0, 1
	}
	a, b := int64(time.Microsecond), int64(r.Per)
	for b != 0 {
		a, b = b, a%b
	}
	// r.Count and r.Per are coprime, so only a factor of 1000 can still cancel. A rate that
	// overflows is returned as maxMicros, which WhyNot rejects.
	scale := int64(time.Microsecond) / a
	if r.Count > maxMicros/scale {
		return maxMicros, maxMicros
	}
	return r.Count * scale, int64(r.Per) / a
}

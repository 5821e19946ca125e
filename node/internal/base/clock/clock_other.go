//go:build !linux

package clock

import "time"

// suspendedTime is not available on this platform, so buckets do not refill during suspension.
func suspendedTime() (time.Duration, bool) { return 0, false }

package arrears

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Unexpired returns the part of some usage that still counts at now, if the last of it was admitted at
// the given time. costs has an element for each limit, and is not modified. Without this, usage that
// has waited for its owner would be charged to a later window.
func Unexpired(limits []bucket.Limit, costs []int64, admitted, now time.Time) []int64 {
	for i, cost := range costs {
		if cost != 0 && hasExpired(&limits[i], admitted, now) {
			costs = slices.Clone(costs)
			costs[i] = 0
		}
	}
	return costs
}

func hasExpired(l *bucket.Limit, admitted, now time.Time) bool {
	switch l.Algorithm {
	case bucket.FixedWindow, bucket.CalendarWindow:
		return now.UnixNano() >= l.WindowAt(admitted.UnixNano()).End
	case bucket.SlidingWindow, bucket.FirstHitWindow:
		return now.Sub(admitted) >= l.Per
	default:
		return false
	}
}

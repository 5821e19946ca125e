package arrears

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// MaxRates is the size from which a backlog records only quotas.
	MaxRates = 1 << 17
	// Max bounds a backlog. The room above MaxAdmitted is for requests that are already in flight.
	Max = 2 * MaxRates
)

// MaxAdmitted is the size from which the fallbacks of quotas deny requests. Only tests change it.
var MaxAdmitted = MaxRates + MaxRates/2

// IsQuota reports whether l is durable for another reason than being a slow rate.
func IsQuota(l bucket.Limit) bool {
	return l.Durable || l.NeverRefills() || l.Algorithm == bucket.CalendarWindow && l.IsDurable()
}

// Fits reports whether a backlog of the given size records another key with these limits.
func Fits(size int64, limits []bucket.Limit) bool {
	return size < MaxRates || size < Max && slices.ContainsFunc(limits, IsQuota)
}

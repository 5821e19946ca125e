package arrears

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// MaxRates is the size from which a backlog records only the usage that a Rule keeps.
	MaxRates = 1 << 17
	// Max bounds a backlog. The room above MaxAdmitted is for requests that are already in flight.
	Max = 2 * MaxRates
)

// MaxAdmitted is the size from which fallbacks deny requests whose usage would have to be kept.
// Only tests change it.
var MaxAdmitted = MaxRates + MaxRates/2

// IsFull reports whether a backlog of the given size refuses even settlements and charges, so that
// their callers retry them.
func IsFull(size int) bool { return size >= MaxAdmitted+MaxAdmitted/4 }

// A Rule selects the limits whose usage is never dropped to make room.
type Rule struct {
	// HasDisk is set if the node persists usage. Otherwise a slow rate is not durable.
	HasDisk bool
}

// Keeps reports whether the usage of l is never dropped.
func (r Rule) Keeps(l bucket.Limit) bool {
	return l.Durable || l.NeverRefills() || (r.HasDisk || l.Algorithm == bucket.CalendarWindow) && l.IsDurable()
}

// KeepsAny reports whether r keeps some of the limits.
func (r Rule) KeepsAny(limits []bucket.Limit) bool { return slices.ContainsFunc(limits, r.Keeps) }

// Fits reports whether a backlog of the given size records another key with these limits.
func (r Rule) Fits(size int64, limits []bucket.Limit) bool {
	return size < MaxRates || size < Max && r.KeepsAny(limits)
}

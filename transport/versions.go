package transport

// The frame versions that this build speaks. Two nodes use the highest version that both speak. A node that speaks none of these
// versions is refused.
const (
	MinVersion = 10
	MaxVersion = 13
)

// EntriesVersion is the first version with the limits store.
//
// Deprecated: every version from MinVersion on has it.
const EntriesVersion = 9

// RefundsVersion is the first version with refunds.
//
// Deprecated: every version from MinVersion on has them.
const RefundsVersion = 10

// MergeLogVersion is the first version in which copies of a partition carry its pending merges.
const MergeLogVersion = 13

// Version returns the frame version that two nodes use who have accepted each other: the highest that both speak.
func Version(own, other Hello) uint8 { return min(own.MaxVersion, other.MaxVersion) }

// WithVersions returns the same hello with the frame versions of this build in place of those that are zero.
func (h Hello) WithVersions() Hello {
	if h.MinVersion == 0 {
		h.MinVersion = MinVersion
	}
	if h.MaxVersion == 0 {
		h.MaxVersion = MaxVersion
	}
	return h
}

package cluster

import "time"

// A Version names the formats and identities that all members of a cluster understand. A cluster
// gets its version when it is founded, and a higher one when an operator finalizes an upgrade. Until then
// a node writes and sends nothing that the previous release cannot read, so that it can be rolled back.
type Version uint32

// The versions, in order.
const (
	// Base is what release d8053e0 understands.
	Base Version = iota
	// ExactAccounting adds the formats and identities that the accounting rules need.
	ExactAccounting

	// Latest is the highest version that this program supports.
	Latest = ExactAccounting
)

// versions describes what each version adds. A new version needs a new frame version, by which peers
// tell whether a node supports it.
var versions = [Latest + 1]struct {
	frames   uint8    // the first frame version of releases that support it
	features []string // what it enables, for operators
}{
	ExactAccounting: {frames: 13, features: []string{
		"a known request ID with other costs is a new request",
		"settlements find their limits by name",
		"a denied extension charges no key",
		"stored overrides hold only the fields that were set",
		"an API key has one bucket, with or without Bearer",
		"overrides, API keys and breakers can expire",
	}},
}

// Frames returns the frame version that a peer must speak in a cluster of version v.
func (v Version) Frames() uint8 { return versions[v].frames }

// Pending describes the features that are off in a cluster of version v.
func (v Version) Pending() (features []string) {
	for _, later := range versions[v+1:] {
		features = append(features, later.features...)
	}
	return features
}

// Version returns the version that this node uses.
func (c *Cluster) Version() Version { return Version(c.version.Load()) }

// Finalized reports whether all members understand version v, and will not be rolled back behind it.
func (c *Cluster) Finalized(v Version) bool { return c.Version() >= v }

// SetVersion sets the version that this node uses. In a node, only package upgrade calls it.
func (c *Cluster) SetVersion(v Version) { c.version.Store(uint32(v)) }

// FinalizedWithin reports whether an operator has finalized the upgrade within the last d.
func (c *Cluster) FinalizedWithin(d time.Duration) bool {
	at := c.finalizedAt.Load()
	return at != 0 && c.Finalized(Latest) && time.Since(time.Unix(at, 0)) < d
}

// SetFinalizedAt sets the Unix time at which an operator has finalized the upgrade. Call it before SetVersion.
func (c *Cluster) SetFinalizedAt(unix int64) { c.finalizedAt.Store(unix) }

// FinalizedAt returns when an operator has finalized the upgrade, rounded down to a second. It is zero if the
// cluster was founded with its version.
func (c *Cluster) FinalizedAt() time.Time {
	if at := c.finalizedAt.Load(); at != 0 {
		return time.Unix(at, 0)
	}
	return time.Time{}
}

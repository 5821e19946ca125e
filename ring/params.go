package ring

import (
	"errors"
	"fmt"
)

// The defaults for zero fields of Params.
const (
	DefaultPartitions  = 1021
	DefaultReplication = 100
	DefaultLoad        = 1.25
)

// MaxPartitions is the upper limit of Params.Partitions, and therefore of the members of a ring.
const MaxPartitions = 65535

const (
	maxReplication   = 1000
	minLoad, maxLoad = 1.0, 10.0
)

// Params are the constants of a cluster's placement. All nodes must use the same values for the
// lifetime of the cluster, because a change moves keys. The zero value selects the defaults.
type Params struct {
	// Partitions is the number of partitions, 1 to MaxPartitions; 0 means DefaultPartitions. It
	// limits the number of members, and balance suffers below 10 partitions per member. A prime
	// avoids patterns in keys.
	Partitions int
	// Replication is the number of virtual nodes of each member, 1 to 1000; 0 means
	// DefaultReplication. More improve the balance, but make membership changes more expensive.
	Replication int
	// Load limits a member's partitions to this multiple of the average, rounded up. It is 1 to 10;
	// 0 means DefaultLoad. Values closer to 1 improve the balance, but move more partitions
	// unnecessarily.
	Load float64
}

// ErrParams is wrapped by errors about parameters that are out of range.
var ErrParams = errors.New("invalid ring parameters")

// Validate returns nil, or an error that wraps ErrParams and names every field that is out of
// range.
func (p Params) Validate() error {
	p = p.withDefaults()
	var errs []error
	if p.Partitions < 1 || p.Partitions > MaxPartitions {
		errs = append(errs, fmt.Errorf("ring.Params.Partitions is %d, want 1 to %d", p.Partitions, MaxPartitions))
	}
	if p.Replication < 1 || p.Replication > maxReplication {
		errs = append(errs, fmt.Errorf("ring.Params.Replication is %d, want 1 to %d", p.Replication, maxReplication))
	}
	if !(p.Load >= minLoad && p.Load <= maxLoad) { // negated so that NaN is rejected
		errs = append(errs, fmt.Errorf("ring.Params.Load is %v, want %v to %v", p.Load, minLoad, maxLoad))
	}
	if errs == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrParams, errors.Join(errs...))
}

// String returns a fingerprint of everything that placement depends on besides the members, with
// defaults applied. Nodes with different fingerprints place partitions differently, and must refuse
// each other.
func (p Params) String() string {
	p = p.withDefaults()
	return fmt.Sprintf("partitions=%d replication=%d load=%v hash=xxhash64 layout=consistent-v1.0.0",
		p.Partitions, p.Replication, p.Load)
}

func (p Params) withDefaults() Params {
	if p.Partitions == 0 {
		p.Partitions = DefaultPartitions
	}
	if p.Replication == 0 {
		p.Replication = DefaultReplication
	}
	if p.Load == 0 {
		p.Load = DefaultLoad
	}
	return p
}

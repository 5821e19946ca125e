package ring

import (
	"math"
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// A Partitioner maps an ID to its partition: xxhash64(id) mod the number of partitions. It is used
// for every check, so create it once, with NewPartitioner. It is safe for concurrent use.
type Partitioner struct{ partitions, inverse uint64 }

// NewPartitioner returns a Partitioner for 1 to MaxPartitions partitions.
func NewPartitioner(partitions int) Partitioner {
	return Partitioner{uint64(partitions), math.MaxUint64 / uint64(partitions)}
}

// Partition returns the partition of id. It does not allocate.
func (p Partitioner) Partition(id [16]byte) int {
	h := xxhash.Sum64(id[:])
	// Compute the remainder without a division. The quotient from the reciprocal is exact or one
	// too small.
	q, _ := bits.Mul64(h, p.inverse)
	r := h - q*p.partitions
	if r >= p.partitions {
		r -= p.partitions
	}
	return int(r)
}

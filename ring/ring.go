package ring

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// A Ring is one placement of partitions on members, computed by a Builder. It is immutable and so
// safe for concurrent use. To share the latest Ring, publish it through an atomic.Pointer.
type Ring struct {
	epoch   uint64
	members []Member // sorted by ID
	owners  []uint16 // partition → index into members
}

// Epoch identifies the member list of the ring. It is a hash of the parameters and of the members'
// sorted (ID, Boot) pairs, so it is the same on every node with the same list. Epochs are not
// ordered.
func (r *Ring) Epoch() uint64 { return r.epoch }

// Members returns the placed members, sorted by ID. The caller must not modify the slice.
func (r *Ring) Members() []Member { return r.members }

// Index returns the index of a member in Members, or -1 if it is not in the ring.
func (r *Ring) Index(id string) int {
	if i, found := find(r.members, id); found {
		return i
	}
	return -1
}

// Partitions returns the number of partitions, 1 to MaxPartitions.
func (r *Ring) Partitions() int { return len(r.owners) }

// Partition returns the partition of a key's ID, 0 to Partitions-1. It does not depend on the
// members.
func (r *Ring) Partition(id [16]byte) int { return NewPartitioner(len(r.owners)).Partition(id) }

// Owner returns the member that should own the partition, as an index into Members. It panics if
// partition is out of range.
func (r *Ring) Owner(partition int) int { return int(r.owners[partition]) }

// Counts returns a new slice with the number of partitions of each member, in the order of Members.
func (r *Ring) Counts() []int {
	counts := make([]int, len(r.members))
	for _, owner := range r.owners {
		counts[owner]++
	}
	return counts
}

// epochOf hashes a sorted member list. Every field has a fixed length or a length prefix, so
// different lists have different encodings.
func epochOf(p Params, members []Member) uint64 {
	buf := []byte(p.String() + "\n")
	for _, m := range members {
		buf = binary.AppendUvarint(buf, uint64(len(m.ID)))
		buf = append(buf, m.ID...)
		buf = binary.BigEndian.AppendUint64(buf, m.Boot)
	}
	return xxhash.Sum64(buf)
}

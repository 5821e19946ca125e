package bucket

import "encoding/binary"

// ID identifies one group of limits on one key. It is a 128-bit keyed hash of the policy and the
// key. Without the cluster's secret, nobody can provoke a collision with another bucket or
// concentrate keys in one partition.
type ID struct{ Hi, Lo uint64 }

// Bytes returns the ID in big-endian order, Hi first. This form is sent on the wire, and hashed to
// select the partition.
func (id ID) Bytes() (b [16]byte) {
	binary.BigEndian.PutUint64(b[:8], id.Hi)
	binary.BigEndian.PutUint64(b[8:], id.Lo)
	return b
}

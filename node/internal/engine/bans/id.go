package bans

import (
	"encoding/binary"
	"math/bits"

	"github.com/drossel-dev/drossel/bucket"
)

// The constants of xxhash64, and the inverses of two of them modulo 2^64.
const (
	prime1, inverse1 = 0x9e3779b185ebca87, 0x0887493432badb37
	prime2, inverse2 = 0xc2b2ae3d27d4eb4f, 0x0ba79078168d4baf
	prime4           = 0x85ebca77c2b2ae63
	prime5           = 0x27d4eb2f165667c5
)

// mark distinguishes the ID of a ban from that of its key. Stored bans depend on it.
const mark = 0x6e61622061207369

// ID returns the bucket that holds the ban of a key's bucket. Both are in the same partition, so they
// have one owner, and move and fail together.
func ID(key bucket.ID) bucket.ID { return Beside(key, mark) }

// Beside returns another ID in the partition of key, a different one for each mark.
//
// The partition follows from the xxhash64 of an ID. Searching for an ID with the same partition would
// take microseconds for each request. So Beside changes the first word, and solves for the second word that
// restores the state of the hash.
func Beside(key bucket.ID, mark uint64) bucket.ID {
	b := key.Bytes()
	first, second := binary.LittleEndian.Uint64(b[:8]), binary.LittleEndian.Uint64(b[8:])
	binary.LittleEndian.PutUint64(b[:8], first^mark)
	binary.LittleEndian.PutUint64(b[8:], unmix(stateAfter(first)^mix(second)^stateAfter(first^mark)))
	return bucket.ID{Hi: binary.BigEndian.Uint64(b[:8]), Lo: binary.BigEndian.Uint64(b[8:])}
}

// stateAfter returns the state of xxhash64 after the first word of 16 bytes.
func stateAfter(word uint64) uint64 {
	return bits.RotateLeft64((prime5+16)^mix(word), 27)*prime1 + prime4
}

func mix(word uint64) uint64    { return bits.RotateLeft64(word*prime2, 31) * prime1 }
func unmix(mixed uint64) uint64 { return bits.RotateLeft64(mixed*inverse1, -31) * inverse2 }

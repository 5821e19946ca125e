package table

import (
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/wire"
)

// A Batch is a snapshot of some groups of a partition.
type Batch struct {
	// Partition is the partition that the groups belong to.
	Partition int
	// Wall is the time of the snapshot, on the wall clock of the node that took it.
	Wall time.Time
	// Blob contains the groups, in the format of Export. If a group is in two batches, the later
	// one applies.
	Blob []byte
}

// labelMark starts a stored blob that a node has labelled with its origin. The length of the label (1 byte), the
// label and the blob proper follow.
const labelMark = 0xfe

func withoutLabel(blob []byte) []byte {
	if len(blob) < 2 || blob[0] != labelMark {
		return blob
	}
	return blob[min(2+int(blob[1]), len(blob)):]
}

// SnapshotReservations returns the request IDs of a partition, and the reservations of its durable
// groups. wall is the wall time of now.
func (t *Table) SnapshotReservations(part int, now bucket.Instant, wall time.Time) Batch {
	p := &t.parts[part]
	p.mu.Lock()
	ids := slices.DeleteFunc(p.bookings().ids(nil), func(id bucket.ID) bool {
		b := p.bookings().lookup(id.Lo)
		return b != nil && !b.isDurable()
	})
	p.mu.Unlock()
	blob, _ := t.Export(part, ids, now, nil, math.MaxInt)
	return Batch{part, wall, blob}
}

// HasReservations reports whether b is a non-empty result of SnapshotReservations.
func (b Batch) HasReservations() bool {
	number, ok := b.leadingNumber()
	return ok && !isJournalMark(number)
}

// leadingNumber returns the number of the first record, if that is a reservation or a journal mark.
func (b Batch) leadingNumber() (number uint64, ok bool) {
	r := wire.New(withoutLabel(b.Blob), ErrBlob)
	r.Byte()
	if r.Byte() == 1 {
		r.Int63() // how long ago the owner was lost
	}
	kind := r.Uvarint() & (1<<kindBits - 1)
	ok = r.Err() == nil && kind == blobBooking
	return r.Uint64(), ok
}

package table

import (
	"slices"
	"time"
)

// A journal has no record of a group without usage, so an older record on another disk would take its place.
// A seal therefore follows an export of all groups, and states that the partition had no others.

// A seal is a blob whose only record is a reservation that is gone. Its number is sealMark, plus the count of
// the blobs that it seals. Loading it changes nothing.
const (
	sealMark  = 0x7365616c73000000
	maxSealed = 1<<24 - 1
)

func isSealMark(number uint64) bool { return number&^maxSealed == sealMark }

// AppendSeal appends the blob that follows a complete ExportJournal of all IDs, which took the given number of
// blobs.
func AppendSeal(b []byte, blobs int) []byte {
	x := exporter{blob: b}
	x.writeHeader(new(partition))
	x.writeBookingHead(bookingGone, sealMark|uint64(min(blobs, maxSealed)))
	return x.blob
}

// IsSeal reports whether b is a seal, which has no key and no count.
func (b Batch) IsSeal() bool {
	number, ok := b.leadingNumber()
	return ok && isSealMark(number)
}

// SealedAt returns when the newest sealed export in one disk's journal began, or the zero time. It need not be
// the last one, because a disk may have imported the journals of others. An export with a missing batch does
// not count.
func SealedAt(journal []Batch) (newest time.Time) {
	for i, b := range journal {
		number, ok := b.leadingNumber()
		if !ok || !isSealMark(number) {
			continue
		}
		first := i - int(number&maxSealed)
		if first < 0 || (first < i && !isWholeExport(journal[first:i])) {
			continue
		}
		began := slices.MinFunc(journal[first:i+1], func(a, b Batch) int { return a.Wall.Compare(b.Wall) }).Wall
		if began.After(newest) {
			newest = began
		}
	}
	return newest
}

// isWholeExport reports whether the first of the batches, and no other, starts an export of all IDs.
func isWholeExport(batches []Batch) bool {
	number, ok := batches[0].leadingNumber()
	return ok && number == replacesMark && countReplaced(batches) == 0
}

// Generation returns a number that changes whenever Clear or Move replaces the contents of a partition. An
// export during which it has changed may be incomplete.
func (t *Table) Generation(part int) uint32 { return t.generations[part].Load() }

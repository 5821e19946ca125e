package table

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// A journal is a sequence of blobs that are loaded in order. Usage without its reservations and request
// IDs would be charged again by a settlement or a repetition, so a journal has these too.

// A blob of a journal that concerns reservations starts with one of these numbers, as a reservation that is gone.
const (
	continuesMark = 0x6a6f75726e616c00 // it changes the reservations of earlier blobs
	replacesMark  = 0x6a6f75726e616c01 // it replaces them
)

// ExportJournal is like ExportDurable, but also writes the open reservations of durable limits, and the
// numbers of finished requests. Set isFirst for the first blob of an export of all IDs: loading it drops
// the earlier reservations, whose ends may be in no blob. records counts the groups and reservations.
func (t *Table) ExportJournal(
	part int, ids []bucket.ID, isFirst bool, now bucket.Instant, b []byte, maxBytes int,
) (blob []byte, taken, records int) {
	x := exporter{durable: true, groups: &records}
	if isFirst {
		x.journalMark = replacesMark
	} else if slices.ContainsFunc(ids, IsBooking) {
		x.journalMark = continuesMark
	}
	blob, taken = t.export(part, ids, now, b, maxBytes, x)
	return blob, taken, records
}

func isJournalMark(number uint64) bool {
	return number == continuesMark || number == replacesMark || isSealMark(number)
}

// countReplaced returns how many batches precede the last one that replaces all reservations.
func countReplaced(journal []Batch) int {
	for i, b := range slices.Backward(journal) {
		if number, ok := b.leadingNumber(); ok && number == replacesMark {
			return i
		}
	}
	return 0
}

// writeDurableBooking is writeBooking for a journal. bs may be nil.
func (x *exporter) writeDurableBooking(bs *bookings, number uint64) {
	if bs == nil {
		return
	}
	if b := bs.open[number]; b == nil || b.isDurable() {
		x.writeBooking(bs, number)
		*x.groups++
	}
}

// applyJournalMark prepares the partition for the reservations of a blob. Its lock is held.
func (in *importer) applyJournalMark(mark uint64) {
	if mark == replacesMark {
		in.p.detachBookings().release()
		return
	}
	// The expired numbers of a long journal would take the memory of the recent ones.
	minute := secondOf(in.now) / 60
	if bs := in.p.bookings(); bs != nil && bs.sweptMinute != minute {
		bs.sweptMinute = minute
		bs.expireDone(in.now)
	}
}

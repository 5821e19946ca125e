package partition

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/table"
)

// A node that stops without handing over a partition writes its reservations and request IDs after its
// groups. They are valid only as long as no group of the partition is written later, on any disk:
// otherwise a reservation that has ended since would return its tokens a second time.
// From cluster version 4 every write has reservations, and there is no such batch.

// SaveReservations writes the open reservations of durable limits, and request IDs. Call it
// after Flush, and not for data of version 0: older releases would read them even when they are outdated.
func (m *Manager) SaveReservations() {
	if m.cfg.Disk == nil || m.writer.hasReservations || m.writer.failed.Load() || !m.cfg.Limits.Durable() {
		return
	}
	_, err := m.writeBatches(func(yield func(table.Batch) bool) {
		for part := range m.cfg.Partitions {
			if !m.isOwned(part) {
				continue
			}
			b := m.owned.SnapshotReservations(part, m.clock.Now(), time.Now())
			b.Blob = append(m.labelOf(m.owned, part), b.Blob...)
			if b.HasReservations() && !yield(b) {
				return
			}
		}
	})
	if err != nil {
		m.log.Error("open reservations and request IDs are not on disk: after the restart they may be charged twice; "+
			"check the free space and the health of the disk", "error", err)
	}
}

// withoutOutdated removes outdated reservations from the sorted batches of a partition. A batch of
// reservations is valid only if it is the last batch.
func withoutOutdated(batches []table.Batch) []table.Batch {
	last := max(len(batches)-1, 0)
	return append(slices.DeleteFunc(slices.Clone(batches[:last]), table.Batch.HasReservations), batches[last:]...)
}

package table

// Stats is what a table holds.
type Stats struct {
	Groups  int    // in all partitions
	Entries int    // of the limits store
	Bytes   int64  // of all arrays and entries
	Refused uint64 // takes that got ErrFull
	Closed  int    // partitions that are
	Changed int    // groups that wait for Changed
	Held    int    // groups of which something is held for checks of several keys, but for hot ones
	// Reservations are those that are not settled, and BookedBytes the memory of all that is remembered of reservations and request IDs, beside Bytes.
	Reservations int
	BookedBytes  int64

	Leases LeaseStats
}

// Refused returns Stats().Refused, without locking.
func (t *Table) Refused() uint64 { return t.refused.Load() }

// MaxBytes returns the memory bound that New was given.
func (t *Table) MaxBytes() int64 { return t.max }

// Wall returns the value of the last SetWall.
func (t *Table) Wall() int64 { return t.wall.Load() }

// Stats counts. It locks each partition in turn, for a moment.
func (t *Table) Stats() Stats {
	st := Stats{Bytes: t.bytes.Load(), Refused: t.refused.Load(), BookedBytes: t.booked.Load() + t.idBytes.Load()}
	for i := range t.parts {
		p := &t.parts[i]
		p.mu.Lock()
		p.each(func(s *slab) { st.Groups += s.used })
		st.Entries += p.stored.len()
		if p.closed {
			st.Closed++
		}
		st.Changed += len(p.changed.ids)
		st.Held += len(p.holds)
		st.Leases.add(p.hot)
		if bs := p.bookings(); bs != nil {
			st.Reservations += len(bs.open)
		}
		p.mu.Unlock()
	}
	return st
}

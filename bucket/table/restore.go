package table

// RestoreEntry is SetEntry for an entry that was confirmed earlier, and so must not be dropped: it
// may exceed the memory bound. The error is ErrClosed.
func (t *Table) RestoreEntry(part int, e Entry, saved bool) (number uint64, err error) {
	p := &t.parts[part]
	p.lockWith(unbounded)
	defer p.unlock()
	if p.closed {
		return 0, ErrClosed
	}
	err = t.setEntry(p, e, saved)
	return p.overrides.byID[e.ID].number, err
}

// LoadEntries is RestoreEntry for several entries of a partition, which may be closed.
func (t *Table) LoadEntries(part int, entries []Entry, saved bool) {
	p := &t.parts[part]
	p.lockWith(unbounded)
	defer p.unlock()
	for _, e := range entries {
		_ = t.setEntry(p, e, saved) // it fails only at the memory bound
	}
}

package table

import "github.com/drossel-dev/drossel/bucket"

// LineageMark starts a stored text that records from which versions its entry descends. The length of
// that record (2 bytes, big-endian), the record and the text proper follow.
//
// The record is opaque to the table. Export, Unsaved, AppendEntries and StoredEntry include it, and all
// other methods return only the text proper.
const LineageMark = "\x03"

// CutLineage splits a stored text into the record of its lineage, which may be empty, and the text proper.
func CutLineage(stored string) (record, text string) {
	const start = len(LineageMark) + 2
	if len(stored) < start || stored[0] != LineageMark[0] {
		return "", stored
	}
	end := min(start+int(stored[1])<<8+int(stored[2]), len(stored))
	return stored[start:end], stored[end:]
}

func (e entry) text() string {
	_, text := CutLineage(e.stored)
	return text
}

// StoredEntry returns the entry of a key with its lineage, even if the partition is closed. Its Number is
// 0 if there is none.
func (t *Table) StoredEntry(part int, id bucket.ID) Entry {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	var e entry
	if p.overrides != nil {
		e = p.overrides.byID[id]
	}
	return Entry{id, e.number, e.stored}
}

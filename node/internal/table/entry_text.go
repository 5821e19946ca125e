package table

import (
	"encoding/binary"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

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

// CopyMark starts the text of an entry that repeats the override of a limit in code at the bucket of one window.
// The rest is the text of the original, which has a name entry and expires.
const CopyMark = "\x04"

// ExpiryMark starts the text of an entry that its owner must revise at a certain time. That time
// follows as 8 bytes: Unix microseconds, big-endian. The table only reports such entries when they
// are due; see Expired.
const ExpiryMark = "\x01"

// expiryOf returns when an entry is due, in Unix microseconds, or math.MaxInt64 for never.
func expiryOf(text string) int64 {
	if len(text) < len(ExpiryMark)+8 || !strings.HasPrefix(text, ExpiryMark) {
		return math.MaxInt64
	}
	return int64(binary.BigEndian.Uint64([]byte(text[len(ExpiryMark):][:8])))
}

// Expired appends the entries of an open partition that are due at now. It reports an entry until
// that is replaced. While none is due, it does not look at them.
func (t *Table) Expired(part int, now bucket.Instant, into []Entry) []Entry {
	p, micros := &t.parts[part], (int64(now)+t.wall.Load())/1000
	p.mu.Lock()
	defer p.mu.Unlock()
	es := p.overrides
	if p.closed || es == nil || micros < es.nextExpiry {
		return into
	}
	es.nextExpiry = math.MaxInt64
	for id, e := range es.byID {
		at := expiryOf(e.text())
		es.nextExpiry = min(es.nextExpiry, at)
		if at <= micros {
			into = append(into, Entry{id, e.number, e.text()})
		}
	}
	return into
}

const (
	// maxNameChanges is how many changes of a partition NameChanges can list.
	maxNameChanges = 64
	// emptyStamp is the stamp of a partition that has never had an entry.
	emptyStamp = 1
)

// A nameLog has the latest changes of a partition's name entries. It starts when it is first read.
type nameLog struct {
	stamp  uint64 // starts at a random number, and counts the changes
	recent []bucket.ID
}

// add records a change, unless the stamp is still 0 because nobody has read the log.
func (l *nameLog) add(id bucket.ID) {
	if l.stamp == 0 {
		return
	}
	l.stamp++
	if len(l.recent) == maxNameChanges {
		l.recent = slices.Delete(l.recent, 0, 1)
	}
	l.recent = append(l.recent, id)
}

// NameChanges returns a stamp that increases by one whenever a name entry (see NameMark) of a partition
// is added, replaced or removed. It is 0 if the partition is closed. since is an earlier stamp. If all
// changes after it are still known, changed has their IDs, and stamp is since+len(changed). A partition's
// first entries are listed too, although its stamp jumps.
func (t *Table) NameChanges(part int, since uint64) (stamp uint64, changed []bucket.ID) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return 0, nil
	case p.overrides == nil:
		return emptyStamp, nil
	}
	l := &p.overrides.changes
	if l.stamp == 0 {
		l.stamp = 1<<62 | rand.Uint64N(1<<62)
	}
	if n := l.stamp - since; n <= uint64(len(l.recent)) {
		changed = slices.Clone(l.recent[len(l.recent)-int(n):])
	}
	if since == emptyStamp && len(p.overrides.byID) <= maxNameChanges {
		changed = slices.Collect(maps.Keys(p.overrides.byID))
	}
	return l.stamp, changed
}

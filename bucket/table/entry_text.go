package table

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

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

// NameChanges returns a stamp that increases by one whenever a name entry of a partition is added,
// replaced or removed. It is 0 if the partition is closed. If all changes after the stamp since are
// still known, changed has their IDs, so that stamp is since+len(changed). A partition's first entries
// are listed too, although its stamp jumps.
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

package table

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A table that is full still admits protected keys: those that have an entry, and those passed to
// Protect. Slabs and logs grow for them by spare capacity, which other keys cannot use. Otherwise a
// flood would fill each addition, and the next protected key would need another.

const (
	// spareShare bounds all spare capacity to 1/spareShare of the memory bound.
	spareShare = 2
	// spareStep is the inverse of the share by which a slab or a log grows for a protected key.
	spareStep = 64
	// maxProtected is how many keys of a partition Protect remembers.
	maxProtected = 64
	// refusalWindow is how long a table counts as full after it has refused a key.
	refusalWindow = bucket.Instant(time.Minute)
)

// Protect lets a key use spare memory, like a key with an entry. Only the latest keys of a partition
// are remembered, so call it after an ErrFull, and then repeat the operation.
func (t *Table) Protect(part int, id bucket.ID) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isProtected(id) {
		return
	}
	if p.extras == nil {
		p.extras = new(extras)
	}
	ids := p.extras.protected
	if len(ids) == maxProtected {
		ids = slices.Delete(ids, 0, 1)
	}
	p.extras.protected = append(ids, id)
}

func (p *partition) isProtected(id bucket.ID) bool {
	return p.entryText(id) != "" || (p.extras != nil && slices.Contains(p.extras.protected, id))
}

// takeSpare accounts for more spare capacity, and reports whether its bound allowed that.
func (t *Table) takeSpare(bytes int64) bool {
	if t.spareBytes.Add(bytes) > t.maxBytes/spareShare {
		t.spareBytes.Add(-bytes)
		return false
	}
	t.bytes.Add(bytes)
	return true
}

// ensureSpareSlot reports whether id is protected, and s has room for it. It grows s if necessary.
func (t *Table) ensureSpareSlot(p *partition, s *slab, id bucket.ID) bool {
	if !p.isProtected(id) {
		return false
	}
	if fits(s.used+1, s.slots) {
		return true
	}
	more := max(s.slots/spareStep, minSlots)
	if !t.takeSpare(s.bytesOf(more)) {
		return false
	}
	spare := s.spare + more
	*s = s.resized(s.slots + more)
	s.spare = spare
	return true
}

// ensureSpareLog is ensureSpareSlot for the log entries of g. The partition must have a log.
func (t *Table) ensureSpareLog(p *partition, id bucket.ID, g *Group) bool {
	if !p.isProtected(id) {
		return false
	}
	if p.log.Size()-p.log.Used() >= g.logs {
		return true
	}
	more := max(p.log.Size()/spareStep, minLog)
	if !t.takeSpare(int64(more) * bucket.LogEntryBytes) {
		return false
	}
	p.log.Grow(more)
	p.log.counted += more
	p.log.spare += more
	return true
}

// releaseSpareLog makes all entries of a log available to every key.
func (t *Table) releaseSpareLog(log *slotLog) {
	t.spareBytes.Add(-int64(log.spare) * bucket.LogEntryBytes)
	log.spare = 0
}

// account adds the memory of a partition to that of t, or with a sign of -1 subtracts it.
func (t *Table) account(p *partition, sign int64) {
	t.bytes.Add(sign * p.bytes())
	p.eachSlab(func(s *slab) { t.spareBytes.Add(sign * s.bytesOf(s.spare)) })
	if p.log != nil {
		t.spareBytes.Add(sign * int64(p.log.spare) * bucket.LogEntryBytes)
	}
	if p.overrides != nil {
		t.entriesBytes.Add(sign * p.overrides.bytes)
	}
}

// refuse counts an operation for which there was no memory, and returns ErrFull.
func (t *Table) refuse(now bucket.Instant) error {
	t.refusedAt.Store(int64(now))
	t.refused.Add(1)
	return ErrFull
}

// IsFull reports whether the table has refused a key or a reservation within the last minute, or has
// done so earlier and still has a partition without room. It briefly locks each partition in turn.
func (t *Table) IsFull(now bucket.Instant) bool {
	at := bucket.Instant(t.refusedAt.Load())
	if at == neverRefused {
		return false
	}
	full := now-at < refusalWindow
	for i := 0; i < len(t.parts) && !full; i++ {
		p := &t.parts[i]
		p.mu.Lock()
		p.eachSlab(func(s *slab) {
			canGrow := t.bytes.Load()+s.bytesOf(s.nextSize(withinBound)-s.slots) <= t.maxBytes
			full = full || (!p.closed && !s.hasRoom() && !canGrow)
		})
		p.mu.Unlock()
	}
	return full
}

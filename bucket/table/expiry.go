package table

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

// ExpiryMark starts the text of an entry that its owner must revise at a certain time. That time
// follows as 8 bytes: Unix microseconds, big-endian. The table only reports such entries when they
// are due; see Expired.
const ExpiryMark = "\x01"

// expiryOf returns when an entry is due, in Unix microseconds.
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

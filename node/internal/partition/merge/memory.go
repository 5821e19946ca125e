package merge

import (
	"slices"
	"time"
)

const (
	// When state is dropped, 1/spareShare of the bound is left free. Notes of repeats and refunds
	// do not use that part.
	spareShare = 8
	// remainsBytes and billBytes estimate the sizes of remains without their blobs, and of a bill.
	remainsBytes, billBytes = 256, 64
)

func (r *remains) bytes() int {
	n := remainsBytes + billBytes*len(r.ledger.Bills) + len(r.ledger.Log.data)
	for _, b := range r.batches {
		n += len(b.Blob)
	}
	return n
}

// countBytes returns the size of all logs and remains.
func (m *Merger) countBytes() (n int64) {
	for part := range m.parts {
		for _, l := range m.logsOf(part) {
			n += int64(len(l.data))
		}
		for i := range m.parts[part].remains {
			n += int64(m.parts[part].remains[i].bytes())
		}
	}
	return n
}

// grew accounts for the growth of logs or remains, and enforces the bound.
func (m *Merger) grew(bytes int) {
	m.due.Send()
	if m.used += int64(bytes); m.used > m.cfg.MaxBytes {
		if m.used = m.countBytes(); m.used > m.cfg.MaxBytes {
			m.trim()
		}
	}
}

// trim drops the oldest logs and remains until there is room.
func (m *Merger) trim() {
	type item struct {
		at   time.Time
		drop func() (bytes int)
	}
	var items []item
	for part := range m.parts {
		p := &m.parts[part]
		for _, r := range p.remains {
			items = append(items, item{r.saved, func() int {
				p.remains = slices.Delete(p.remains, 0, 1) // they are in the order of their times
				return r.bytes()
			}})
		}
		for i, l := range m.logsOf(part) {
			if len(l.data) > headBytes {
				items = append(items, item{l.latest(), func() int {
					before := len(l.data)
					*l = (history{latest: l.latest()}).log()
					if i == 0 {
						m.cfg.Changed(part)
					}
					return before - len(l.data)
				}})
			}
		}
	}
	slices.SortStableFunc(items, func(a, b item) int { return a.at.Compare(b.at) })
	dropped := 0
	for ; dropped < len(items) && m.used > m.cfg.MaxBytes-m.cfg.MaxBytes/spareShare; dropped++ {
		m.used -= int64(items[dropped].drop())
	}
	m.cfg.Logger.Warn("there is no memory for all pending merges, and the oldest are dropped: "+
		"durable usage that only missing nodes have may not be counted when they return; "+
		"raise TableBytes (--table-bytes)", "dropped", dropped)
}

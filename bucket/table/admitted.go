package table

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// A fallback may admit usage of keys for which the table has no room. The operations in this file
// store it beyond the memory bound. Their callers bound how much that is.

// HasRoomFor reports whether Debit would find memory for all keys without growing the table.
// It changes nothing.
func (t *Table) HasRoomFor(part int, keys map[bucket.ID]*Group) bool {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	var missing [MaxStates + 1]int // by number of limits
	logs := 0
	for id, g := range keys {
		if _, slot := p.locate(id, g); slot != nil {
			continue
		}
		states := len(g.limits)
		missing[states]++
		logs += g.logs
		if s := p.slab(states); s == nil || !s.hasRoomFor(missing[states]) {
			return false
		}
	}
	return logs == 0 || p.log != nil && p.log.free() >= logs
}

// DebitAdmitted is like Debit, but exceeds the memory bound if necessary.
func (t *Table) DebitAdmitted(part int, id bucket.ID, g *Group, now bucket.Instant, tokens int64, perLimit ...int64) error {
	return t.debitWith(overdraft, part, id, g, now, tokens, perLimit)
}

// BookAdmitted is like Book, but exceeds the memory bounds for keys and reservations if necessary.
func (t *Table) BookAdmitted(
	part int, id bucket.ID, g *Group, now bucket.Instant, r *booking.Request, cost int64, perLimit ...int64,
) (Booked, error) {
	return t.bookWith(overdraft, part, id, g, now, Asker{}, r, cost, perLimit)
}

// InternAdmitted is like InternFor, but exceeds the bound on distinct limits if necessary.
func (ls *Limits) InternAdmitted(limits []bucket.Limit, version, entry uint64) (*Group, error) {
	return ls.internAs(limits, version, entry, origin{})
}

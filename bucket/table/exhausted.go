package table

import "github.com/drossel-dev/drossel/bucket"

// IsExhausted reports whether a key denies a cost for usage that is final: it has no reservation that is
// within its life, and so might still be cancelled. The key's current limits apply, whichever they are.
// It takes time in proportion to the open reservations of the partition.
func (t *Table) IsExhausted(part int, id bucket.ID, now bucket.Instant, cost int64, perLimit ...int64) bool {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.enter(p, now) != nil {
		return false
	}
	if bs := p.bookings(); bs != nil {
		for _, b := range bs.open {
			if b.id == id && !b.isCheck && b.expires > now {
				return false
			}
		}
	}
	var g *Group
	p.eachSlab(func(s *slab) {
		if slot := s.find(id); slot != nil {
			g = t.groupOf(slot)
		}
	})
	if g == nil {
		return false
	}
	if len(perLimit) != 0 && len(perLimit) != len(g.limits) { // the limits have just changed
		cost, perLimit = 1, nil
	}
	d, _ := t.look(p, id, g, now, cost, perLimit)
	return !d.Allowed
}

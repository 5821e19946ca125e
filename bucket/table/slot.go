package table

import "github.com/drossel-dev/drossel/bucket"

// idOfSlot returns the ID of the key in a slot.
func idOfSlot(slot []uint64) bucket.ID { return bucket.ID{Hi: slot[0], Lo: slot[1]} }

// groupOf returns the limits that a slot refers to.
func (t *Table) groupOf(slot []uint64) *Group { return t.limits.at(unpack(slot[metaWord])) }

// loadGroup copies the states of a slot into buf. The caller must write back any change with
// storeStates. Sliding windows share their log entries with the slot, so only one copy may be
// modified.
func (t *Table) loadGroup(p *partition, slot []uint64, g *Group, buf *[MaxStates]bucket.State) bucket.Group {
	p.ensureLog(g)
	s := bucket.Group{Limits: g.limits, States: buf[:len(g.limits)], Wall: t.wall.Load(), Log: p.windowLog()}
	for i := range s.States {
		s.States[i] = load(slot, i)
	}
	return s
}

// storeStates writes states to a slot.
func storeStates(slot []uint64, states []bucket.State) {
	for i, s := range states {
		store(slot, i, s)
	}
}

// takeSlot consumes a cost from all states of a slot, or from none.
func (t *Table) takeSlot(
	p *partition, slot []uint64, g *Group, now bucket.Instant, cost int64, perLimit []int64,
) (d bucket.Decision, which int) {
	if g.plain {
		return g.takePlain(slot, now, cost), 0
	}
	return t.takeStates(p, slot, g, now, cost, perLimit)
}

// takePlain is takeSlot for a single token bucket, the common case.
func (g *Group) takePlain(slot []uint64, now bucket.Instant, cost int64) bucket.Decision {
	s := load(slot, 0)
	d := s.Take(&g.limits[0], now, cost)
	store(slot, 0, s)
	return d
}

// takeStates is takeSlot for any limits.
func (t *Table) takeStates(
	p *partition, slot []uint64, g *Group, now bucket.Instant, cost int64, perLimit []int64,
) (d bucket.Decision, which int) {
	var buf [MaxStates]bucket.State
	s := t.loadGroup(p, slot, g, &buf)
	d, which = s.TakeEach(now, cost, perLimit)
	storeStates(slot, s.States)
	return d, which
}

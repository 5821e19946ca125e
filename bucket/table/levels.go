package table

import "github.com/drossel-dev/drossel/bucket"

// Levels calls do for each limit of each group of an open partition, with what is left of it at now. It
// changes nothing. The partition is locked meanwhile, so do must be quick and must not use the table.
func (t *Table) Levels(part int, now bucket.Instant, do func(id bucket.ID, l *bucket.Limit, left int64)) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	var state [1]bucket.State
	p.eachSlot(func(w []uint64) {
		g := t.limits.at(unpack(w[2]))
		p.logged(g)
		for i := range g.limits {
			state[0] = load(w, i)
			one := bucket.Group{Limits: g.limits[i : i+1], States: state[:], Wall: t.wall.Load(), Log: p.entries()}
			d, _ := one.Look(now, 1)
			do(bucket.ID{Hi: w[0], Lo: w[1]}, &g.limits[i], d.Remaining)
		}
	})
}

package cell

import "time"

// Merge adds to p what another copy of the key has counted while it went from before to after. Counts add
// up, and the later end stands. A cell of before or after that has ended since has a negative Life.
func (p *Pair) Merge(before, after Pair) {
	before.follow(after)
	p.follow(after)
	if after.follow(*p) {
		before = Pair{{}, before[0]}
	}
	for i := range p {
		c, was, is := &p[i], before[i], after[i]
		switch {
		case is.Life < 0, !is.Exists && (!c.Exists || was.Life < 0):
		case !c.Exists:
			*c = is
		case !is.Exists && was.Exists && c.Value == was.Value: // deleted, and not counted since
			*c = Cell{}
		default:
			value := max(c.Value+is.Value-was.Value, min(c.Value, is.Value, 0))
			c.Value, c.Life = min(value, MaxValue), max(c.Life, is.Life)
		}
	}
}

// follow makes the current count of an Estimate the previous one if other has done that already, and reports
// whether it has.
func (p *Pair) follow(other Pair) bool {
	sameEnd := func(a, b Cell) bool { return a.Exists && b.Exists && (a.Life-b.Life).Abs() < time.Second }
	if !sameEnd(p[0], other[1]) || sameEnd(p[1], other[1]) || !other[0].Exists || sameEnd(p[0], other[0]) {
		return false
	}
	*p = Pair{{}, p[0]}
	return true
}

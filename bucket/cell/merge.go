package cell

import "time"

// Merge is a three-way merge: it adds to p what another copy of the key counted while it went from
// before to after. Counts are summed, and the later expiry wins. A counter in before or after that
// has since expired has a negative Life.
func (p *Pair) Merge(before, after Pair) {
	before.rotateLike(after)
	p.rotateLike(after)
	if after.rotateLike(*p) {
		before = Pair{{}, before[0]}
	}
	for i := range p {
		c := &p[i]
		base := before[i]
		other := after[i]
		switch {
		case other.Life < 0, !other.Exists && (!c.Exists || base.Life < 0):
		case !c.Exists:
			*c = other
		case !other.Exists && base.Exists && c.Value == base.Value: // deleted, and not counted since
			*c = Cell{}
		default:
			value := max(c.Value+other.Value-base.Value, min(c.Value, other.Value, 0))
			c.Value, c.Life = min(value, MaxValue), max(c.Life, other.Life)
		}
	}
}

// rotateLike makes the current count of an Estimate the previous one if other has already done so,
// and reports whether it did.
func (p *Pair) rotateLike(other Pair) bool {
	sameEnd := func(a, b Cell) bool { return a.Exists && b.Exists && (a.Life-b.Life).Abs() < time.Second }
	if !sameEnd(p[0], other[1]) || sameEnd(p[1], other[1]) || !other[0].Exists || sameEnd(p[0], other[0]) {
		return false
	}
	*p = Pair{{}, p[0]}
	return true
}

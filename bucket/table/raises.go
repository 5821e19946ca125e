package table

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// A raise is a later request for an open reservation. It is recorded so that it can be undone if
// another key denies it, and so that its tokens are refunded as of the time they were consumed.
//
// Older nodes ignore the raises in a replica. Without them, the tokens stay booked until the
// settlement, and count as consumed with the first ones. That only admits less.
type raise struct {
	try    uint64
	at     bucket.Instant
	before reservation // its group is not pinned: only the tags of its limits are read
}

const (
	// maxRaises bounds the raises of a reservation. The oldest are forgotten.
	maxRaises = 8
	// maxDistinctTries is how many attempts of a reservation are tracked individually. Further ones
	// count as attempt 0, which is never dropped.
	maxDistinctTries = 30
)

// noteRaise remembers the state of a reservation before r is applied to it.
func (b *reservation) noteRaise(g *Group, now bucket.Instant, r *booking.Request, cost int64, perLimit []int64) {
	more, _, _, _ := b.diff(g, cost, perLimit)
	if b.inFlight || more == 0 && (r.Try == 0 || slices.Contains(b.tries, r.Try)) {
		return
	}
	if n := len(b.raises); n > 0 {
		// it consumed nothing
		if last := &b.raises[n-1]; slices.Equal(last.before.costsIn(b.group), b.costsIn(b.group)) {
			b.raises = b.raises[:n-1]
		} else if n == maxRaises {
			b.raises = slices.Delete(b.raises, 0, 1)
		}
	}
	before := reservation{group: b.group, cost: b.cost, perLimit: b.perLimit, state: b.state, expires: b.expires}
	b.raises = append(b.raises, raise{r.Try, now, before})
}

// dropRaise undoes an attempt if it was the last one. An earlier attempt stays, because later ones
// rely on it.
func (bs *bookings) dropRaise(b *reservation, try uint64, now bucket.Instant) {
	n := len(b.raises)
	if n == 0 || b.raises[n-1].try != try {
		return
	}
	before := b.raises[n-1].before
	perLimit := before.costsIn(b.group)
	_, _, less, lessEach := b.diff(b.group, slices.Max(perLimit), perLimit)
	bs.refundLatest(b, b.group, now, less, lessEach, dropped)
	b.cost, b.perLimit = slices.Max(perLimit), perLimit
	b.state = before.state
	b.expires = before.expires
	b.raises = b.raises[:n-1]
	bs.schedule(b)
}

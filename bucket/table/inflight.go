package table

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// Limits in flight have no buckets. How many requests of a key are under way is the sum of its open reservations, and nothing else: so a copy that
// is a moment old can neither give a place twice nor lose one for good.

// inFlight has the requests of one key that are under way.
type inFlight struct {
	group *Group  // the newest limits that were asked for; pinned
	count []int64 // requests that count, for each limit
	open  int     // reservations
}

// place says whether a request fits beside those that are under way. b is its reservation if it is one of them, and nil if not.
func (bs *bookings) place(id bucket.ID, g *Group, b *booked, cost int64, each []int64) (d bucket.Decision, which int) {
	of, count := g, make([]int64, len(g.limits))
	if k := bs.inFlight[id]; k != nil {
		bs.follow(id, k, g)
		of, count = k.group, k.count
	}
	wants := of.inOrderOf(g, allOf(g, cost, each))
	has := make([]int64, len(wants))
	if b != nil {
		has = b.allIn(of)
	}
	d = bucket.Decision{Allowed: true, Remaining: bucket.MaxTokens}
	wantsNone := slices.Max(wants) == 0 // as a repetition after a rename: any limit may describe it
	for i := range of.limits {
		more := max(wants[i]-has[i], 0)
		left := of.limits[i].Burst - count[i] - more
		if more > 0 && left < 0 {
			if d.Allowed = false; more <= of.limits[i].Burst { // else there never is a place
				d.RetryAfter = booking.CallRetry
			}
		}
		if left = max(left, 0); (wants[i] > 0 || wantsNone) && left < d.Remaining {
			d.Remaining, which = left, i
		}
	}
	return d, of.place(g, which)
}

// LookInFlight answers whether so many more requests fit beside those that are under way, for each limit. The error is ErrClosed or nil.
func (t *Table) LookInFlight(part int, id bucket.ID, g *Group, now bucket.Instant, requests []int64) (d bucket.Decision, which int, err error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := t.enter(p, now); err != nil {
		return d, 0, err
	}
	if quiet := p.loss.at + bucket.Instant(booking.CallQuiet) - now; p.loss.known && quiet > 0 {
		return bucket.Decision{RetryAfter: time.Duration(quiet)}, 0, nil
	}
	d, which = t.bookingsIn(p).place(id, g, nil, 0, requests)
	return d, which, nil
}

// follow has the requests of a key count for the limits of g, unless those that it has are newer.
func (bs *bookings) follow(id bucket.ID, k *inFlight, g *Group) {
	old := k.group
	if old == g || old.overrules(g) {
		return
	}
	g.Pin()
	k.group = g
	if len(old.limits) != len(g.limits) || !old.inOrder(g) {
		k.count = make([]int64, len(g.limits))
		for _, b := range bs.open {
			if b.inFlight && b.id == id {
				k.add(b, 1)
			}
		}
	}
	old.Release()
}

// more notes that at least a cost is booked for a reservation that is open.
func (bs *bookings) more(b *booked, g *Group, cost int64, each []int64) {
	if !b.inFlight {
		b.put(g, cost, each)
		return
	}
	k := bs.inFlight[b.id]
	k.add(b, -1)
	b.put(g, cost, each)
	k.add(b, 1)
}

// count has a reservation count in flight, or no more, if by is -1.
func (bs *bookings) count(b *booked, by int) {
	if !b.inFlight {
		return
	}
	k := bs.inFlight[b.id]
	if k == nil {
		b.group.Pin()
		k = &inFlight{group: b.group, count: make([]int64, len(b.group.limits))}
		if bs.inFlight == nil {
			bs.inFlight = make(map[bucket.ID]*inFlight)
		}
		bs.inFlight[b.id] = k
	}
	k.add(b, int64(by))
	if k.open += by; k.open == 0 {
		k.group.Release()
		delete(bs.inFlight, b.id)
	}
}

func (k *inFlight) add(b *booked, times int64) {
	for i, cost := range b.allIn(k.group) {
		k.count[i] += times * cost
	}
}

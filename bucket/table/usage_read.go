package table

import (
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A Quota is the state of one calendar window of a key, or of its credits, which have no period.
type Quota struct {
	Tag          uint64
	Count, Burst int64 // as in bucket.Limit
	Start, End   int64 // of the current period, in Unix nanoseconds
	// Used is the usage that is final. Pending may still become usage or be returned: it is leased, held,
	// or booked for open reservations.
	Used, Pending int64
	// Generation changes with each reset in the current period, and is 0 before the first.
	Generation int64
}

// Quotas returns the calendar windows and the credits of a key, under the limits that it was last checked
// against. Unlike Look, it applies no change of limits. The error is ErrClosed.
func (t *Table) Quotas(part int, id bucket.ID, now bucket.Instant) (all []Quota, err error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := t.enter(p, now); err != nil {
		return nil, err
	}
	wall := t.wall.Load()
	p.eachSlab(func(s *slab) {
		slot := s.find(id)
		if slot == nil {
			return
		}
		g := t.groupOf(slot)
		if slot[metaWord]&(hotFlag|heldFlag) != 0 { // leases and holds may have expired
			t.refill(p, slot, g, now)
		}
		for i := range g.limits {
			l := &g.limits[i]
			if l.IsCredit() {
				taken := max(l.Burst-load(slot, i).Tokens, 0)
				pending := min(taken, p.outstandingOf(slot, i)+p.bookings().reserved(id, g, i, math.MinInt64, now))
				all = append(all, Quota{Tag: l.Tag, Burst: l.Burst, Used: taken - pending, Pending: pending})
			}
			if l.Algorithm != bucket.CalendarWindow || l.Skipped {
				continue
			}
			one := bucket.Group{Limits: g.limits[i : i+1], States: []bucket.State{load(slot, i)}, Wall: wall}
			one.Refill(now, 0)
			w, taken := l.WindowAt(int64(now)+wall), max(l.Burst-one.States[0].Tokens, 0)
			since, generation := bucket.Instant(w.Start-wall), int64(0)
			if in := p.inactiveOf(slot); in != nil {
				if number, at := in.LastReset(l.Tag, now); number > 0 && at >= since {
					since = at
					// A mark that expires within the period is from the reset of another window.
					generation, _ = in.LastReset(l.Tag, bucket.Instant(w.End-wall-1))
				}
			}
			reserved := p.bookings().reserved(id, g, i, since, now)
			pending := min(taken, p.outstandingOf(slot, i)+reserved)
			all = append(all, Quota{l.Tag, l.Count, l.Burst, w.Start, w.End, taken - pending, pending, generation})
		}
	})
	return all, nil
}

// checkDecided is when an idempotent check of several keys has been dropped, if another key has denied it.
const checkDecided = time.Second

// reserved sums what the open reservations of a key that were made since an instant have booked of one
// limit of g. bs may be nil.
func (bs *bookings) reserved(id bucket.ID, g *Group, limit int, since, now bucket.Instant) (sum int64) {
	if bs == nil {
		return 0
	}
	for _, b := range bs.open {
		isFinal := b.isCheck && now-b.taken >= bucket.Instant(checkDecided)
		if b.id == id && b.taken >= since && !isFinal {
			sum = min(sum+b.costsIn(g)[limit], 1<<62)
		}
	}
	return sum
}

// Reserved returns what the open reservations of a key have booked of each limit of g. It omits those from
// before the current period or the last reset, which no longer count. It takes time in proportion to the open
// reservations of the partition.
func (t *Table) Reserved(part int, id bucket.ID, g *Group, now bucket.Instant) []int64 {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	sums := make([]int64, len(g.limits))
	if t.enter(p, now) != nil || p.bookings() == nil {
		return sums
	}
	for _, b := range p.bookings().open {
		if b.id != id || b.isCheck {
			continue
		}
		for i, cost := range b.costsIn(g) {
			if t.stillCounts(p, b, &g.limits[i], now) {
				sums[i] = min(sums[i]+cost, 1<<62)
			}
		}
	}
	return sums
}

func (t *Table) stillCounts(p *partition, b *reservation, l *bucket.Limit, now bucket.Instant) bool {
	if in := p.inactive[b.id]; in != nil {
		if number, at := in.LastReset(l.Tag, now); number > 0 && at > b.taken {
			return false
		}
	}
	wall := t.wall.Load()
	return l.Algorithm != bucket.CalendarWindow || int64(b.taken)+wall >= l.WindowAt(int64(now)+wall).Start
}

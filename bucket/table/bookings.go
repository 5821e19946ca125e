package table

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// bookings are the reservations of a partition. They have memory of their own, so that a flood of new keys can't push them out.
type bookings struct {
	table   *Table     // whose memory they take
	part    *partition // where they are
	open    map[uint64]*booked
	soonest bucket.Instant // when the first of them ends, or before
	// inFlight are those of them that limits in flight count, by key.
	inFlight map[bucket.ID]*inFlight
	// done are the numbers of what was settled, and of attempts that were dropped, with the second until which that is remembered.
	done  map[uint64]uint32
	order []uint64 // the same numbers as they came, except request IDs: if there is no room the oldest go
	// openChecks counts those of open that take the memory for request IDs.
	openChecks int
}

const (
	// bookedShare is the part of the memory bound that reservations may take beside it.
	bookedShare = 8
	openBytes   = 256 // about, of one that is open
	doneBytes   = 40  // about, of a number that is remembered
	// clockSlack is how much longer than it is valid a reservation is remembered: the clocks of those who judge that may differ.
	clockSlack = time.Minute

	lastInstant = bucket.Instant(math.MaxInt64)
)

// bookings returns the reservations of a partition, nil if there never was one.
func (p *partition) bookings() *bookings {
	if p.hot == nil {
		return nil
	}
	return p.hot.booked
}

// bookingsIn is bookings where there may be the first.
func (t *Table) bookingsIn(p *partition) *bookings {
	if p.hot == nil {
		p.hot = new(lenders)
	}
	if p.hot.booked == nil {
		p.hot.booked = &bookings{table: t, part: p, open: make(map[uint64]*booked), done: make(map[uint64]uint32), soonest: lastInstant}
	}
	return p.hot.booked
}

// changed notes that a reservation has changed, for those who have a copy.
func (bs *bookings) changed(number uint64) {
	if bs.part.tracked {
		bs.part.changed.add(bookingID(number))
	}
}

// find returns a reservation that is open at now, or nil. One that has ended gives itself back first.
func (bs *bookings) find(number uint64, now bucket.Instant) *booked {
	b := bs.open[number]
	if b != nil && b.gives() && b.ends <= now {
		bs.expire(number, b, now)
		return nil
	}
	return b
}

// expire ends a booking whose life is over. A request that has begun can still be repeated, and then needs
// a slot only if it had one.
func (bs *bookings) expire(number uint64, b *booked, now bucket.Instant) {
	if bs.undo(number, b, now); b.inFlight && b.state == booking.Begun {
		bs.remember(booking.Expired(number), now+bucket.Instant(booking.IDWindow))
	}
}

func (bs *bookings) add(number uint64, b *booked) {
	bs.open[number] = b
	bs.count(b, 1)
	bs.countOpen(b, 1)
}

func (bs *bookings) remove(number uint64) {
	if b := bs.open[number]; b != nil {
		delete(bs.open, number)
		bs.count(b, -1)
		b.group.Release()
		bs.countOpen(b, -1)
	}
}

// due notes when a reservation ends.
func (bs *bookings) due(b *booked) {
	ends := b.until
	if b.gives() {
		ends = min(ends, b.ends)
	}
	bs.soonest = min(bs.soonest, ends)
}

// remember remembers that a number is done with.
func (bs *bookings) remember(number uint64, until bucket.Instant) {
	before, known := bs.done[number]
	if !known {
		if !bs.hasRoom() {
			return
		}
		bs.order = append(bs.order, number)
		bs.table.booked.Add(doneBytes)
	}
	bs.done[number] = max(before, secondOf(until+bucket.Instant(clockSlack)))
	bs.changed(number)
}

func (bs *bookings) isDone(number uint64, now bucket.Instant) bool {
	until, known := bs.done[number]
	return known && until >= secondOf(now)
}

// secondOf is the second of an instant, which may count from anywhere.
func secondOf(at bucket.Instant) uint32 { return uint32(uint64(at) / uint64(time.Second)) }

// hasRoom says whether there is memory for one more. If need be it forgets what was settled longest ago.
func (bs *bookings) hasRoom() bool {
	is, most := &bs.table.booked, bs.table.max/bookedShare
	for is.Load() >= most && len(bs.order) > 0 {
		bs.forget(min(len(bs.order), 64))
	}
	return is.Load() < most
}

func (bs *bookings) forget(oldest int) {
	for _, number := range bs.order[:oldest] {
		delete(bs.done, number)
	}
	bs.order = bs.order[oldest:]
	bs.table.booked.Add(int64(-doneBytes * oldest))
}

// tidy forgets what need not be remembered any more.
func (bs *bookings) tidy(now bucket.Instant) {
	if bs == nil {
		return
	}
	before, others := len(bs.done), len(bs.order)
	if maps.DeleteFunc(bs.done, func(_ uint64, until uint32) bool { return until < secondOf(now) }); len(bs.done) == before {
		return
	}
	bs.order = slices.DeleteFunc(bs.order, func(number uint64) bool { _, known := bs.done[number]; return !known })
	others -= len(bs.order)
	bs.table.booked.Add(int64(-doneBytes * others))
	bs.table.idBytes.Add(int64(-doneBytes * (before - len(bs.done) - others)))
}

// takeBookings takes the reservations out of a partition.
func (p *partition) takeBookings() *bookings {
	bs := p.bookings()
	if bs != nil {
		p.hot.booked = nil
		bs.countAll(-1)
	}
	return bs
}

// giveBookings puts reservations into a partition that has none.
func (t *Table) giveBookings(p *partition, bs *bookings) {
	if bs == nil {
		return
	}
	if p.hot == nil {
		p.hot = new(lenders)
	}
	bs.table, bs.part, p.hot.booked = t, p, bs
	bs.countAll(1)
}

// countAll adds the memory of all bookings to that of their table, or with sign -1 subtracts it.
func (bs *bookings) countAll(sign int) {
	bs.table.booked.Add(int64(sign * ((len(bs.open)-bs.openChecks)*openBytes + len(bs.order)*doneBytes)))
	bs.table.idBytes.Add(int64(sign * (bs.openChecks*openBytes + (len(bs.done)-len(bs.order))*doneBytes)))
}

// countOpen is countAll for one open booking.
func (bs *bookings) countOpen(b *booked, sign int) {
	memory := &bs.table.booked
	if b.isCheck {
		memory, bs.openChecks = &bs.table.idBytes, bs.openChecks+sign
	}
	memory.Add(int64(sign * openBytes))
}

// release gives the limits back that they are about.
func (bs *bookings) release() {
	if bs == nil {
		return
	}
	for _, b := range bs.open {
		b.group.Release()
	}
	for _, k := range bs.inFlight {
		k.group.Release()
	}
}

// A reservation that has changed is told by Changed, and exported, under an ID of its own. No key has one that begins like that: they are random.

const bookingMark = math.MaxUint64

func bookingID(number uint64) bucket.ID { return bucket.ID{Hi: bookingMark, Lo: number} }

// ids appends those of all reservations, and of what is done with.
func (bs *bookings) ids(ids []bucket.ID) []bucket.ID {
	if bs == nil {
		return ids
	}
	for number := range bs.open {
		ids = append(ids, bookingID(number))
	}
	for number := range bs.done {
		ids = append(ids, bookingID(number))
	}
	return ids
}

// IsBooking says whether an ID that Changed or IDs has returned is that of a reservation, and not of a key.
func IsBooking(id bucket.ID) bool { return id.Hi == bookingMark }

// SortBookings puts reservations behind keys. A copy that has less of a reservation than of its key is on the safe side.
func SortBookings(ids []bucket.ID) {
	slices.SortStableFunc(ids, func(a, b bucket.ID) int {
		return cmp.Compare(btoi(IsBooking(a)), btoi(IsBooking(b)))
	})
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

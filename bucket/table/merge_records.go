package table

import (
	"cmp"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// A merge adds what numbered operations charged at the former owner, but only to durable limits. So
// the new owner remembers their numbers under a mark. If such an operation arrives again, it is
// admitted, and charged only to the other limits.

// A MergedNumber identifies an operation whose usage a correction includes.
type MergedNumber struct {
	Number uint64
	For    time.Duration // how much longer it may arrive again
}

// mergedMark returns the number under which a merged operation is remembered. It is idempotent, so
// a mark survives a chain of takeovers.
func mergedMark(number uint64) uint64 {
	const tag, tagMask, odd = 0x6d67, 0xffff, 0x9e3779b97f4a7c15
	if number&tagMask == tag {
		return number
	}
	return (number^number>>32)*odd&^tagMask | tag
}

// includes reports whether a snapshot contains the usage of a finished operation. bs may be nil.
func (bs *bookings) includes(number uint64) bool {
	return bs != nil && (bs.done[number] != 0 || bs.done[mergedMark(number)] != 0)
}

// mergedNumbers returns the operations that are in after but not in before. Either snapshot may be nil.
// A finished one counts even if it was repeated: a replay may have reserved it, and would refund its rest again.
func mergedNumbers(before, after *bookings, repeats map[uint64]Repeat, now bucket.Instant) (all []MergedNumber) {
	if after == nil {
		return nil
	}
	add := func(number uint64, left time.Duration) {
		if left > 0 && !before.includes(number) {
			all = append(all, MergedNumber{number, left})
		}
	}
	// Callers look for repeats by number, so an earlier merge's mark must not hide one.
	unmarked := make(map[uint64]uint64, len(repeats))
	for number := range repeats {
		unmarked[mergedMark(number)] = number
	}
	for number, until := range after.done {
		add(cmp.Or(unmarked[number], number), time.Duration(int32(until-secondOf(now)))*time.Second)
	}
	for number, b := range after.open {
		if _, repeated := repeats[number]; b.isCheck && !repeated && before.lookup(number) == nil {
			add(number, time.Duration(b.validUntil-now)+clockSlack)
		}
	}
	return all
}

func (bs *bookings) rememberMerged(n MergedNumber, now bucket.Instant) {
	mark := mergedMark(n.Number)
	if bs.mayBeID(n.For) {
		bs.addID(mark)
	}
	bs.remember(mark, now+bucket.Instant(n.For-clockSlack))
}

// wasMerged reports whether a merge has charged an operation on a key, and the operation itself has not
// been applied here.
func (bs *bookings) wasMerged(id bucket.ID, g *Group, number uint64, now bucket.Instant) bool {
	return g.durable && bs.isDone(mergedMark(number), now) && !bs.isDone(number, now) &&
		(!g.isFlag() || bs.isDone(mergedMark(id.Lo), now)) // otherwise another attempt set the flag first
}

// unmerged returns the costs of a merged operation that are still due. The merged limits keep what b has
// booked. b may be nil.
func (g *Group) unmerged(b *reservation, cost int64, perLimit []int64) (int64, []int64) {
	all, kept := expandCosts(g, cost, perLimit), make([]int64, len(g.limits))
	if b != nil {
		kept = b.costsIn(g)
	}
	for i := range all {
		if l := &g.limits[i]; l.IsDurable() && l.OwnerLoss == bucket.LossReplica {
			all[i] = kept[i]
		}
	}
	return slices.Max(all), all
}

// reserveMerged is reserve for a request that the former owner has admitted.
func (bs *bookings) reserveMerged(
	id bucket.ID, g *Group, now bucket.Instant, r booking.Request, cost int64, perLimit []int64,
) (a Booked, err error) {
	r.Granted = true
	if a, err = bs.reserve(id, g, now, Asker{}, &r, cost, perLimit); err == nil && a.Decision.Allowed {
		a.Decision, a.Which = bs.table.look(bs.part, id, g, now, 0, nil)
		a.Decision.Allowed, a.Decision.RetryAfter = true, 0
	}
	return a, err
}

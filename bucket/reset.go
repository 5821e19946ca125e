package bucket

import (
	"slices"
	"time"
)

// A reset clears the usage of a limit. Refunding an earlier charge would then reduce later usage, so
// the key keeps a mark for as long as the cleared usage would have lasted. A mark is an inactive
// first-hit window that began at the reset, under the complement of the limit's tag. So it is stored,
// replicated and expired like any inactive limit.

// AllLimits is the tag with which Inactive.Reset clears every limit but credits.
const AllLimits = 0

// minBucketMarkLife is the shortest life of the mark of a token bucket or pacer. These may refund a
// charge that would have drained by now, if later usage has kept them from filling up. It exceeds the
// time in which a reservation can be settled without being renewed.
const minBucketMarkLife = 1 << 13 * time.Second

// maxMarkLife bounds the life of a mark. It is longer than any window.
const maxMarkLife = 1 << 25 * time.Second

// Reset clears the usage of the active and inactive limits with a tag, and reports whether they had
// any. outstanding returns the leased and held tokens of a limit of active. These may still be spent,
// so they continue to count. The caller must have refilled active if there are any.
func (in *Inactive) Reset(active *Group, tag uint64, now Instant, outstanding func(i int) int64) (cleared bool) {
	in.Tidy(active, now)
	var marks []Limit
	selects := func(g *Group, i int) bool {
		l := &g.Limits[i]
		if tag != AllLimits && l.Tag != tag || l.IsCredit() {
			return false
		}
		if !g.isNew(i, now) {
			one := Group{Limits: []Limit{*l}, States: []State{g.States[i]}, Wall: g.Wall, Log: g.Log}
			one.Limits[0].Skipped = false
			d, _ := one.Look(now, 0)
			marks = append(marks, markOf(l, d.ResetAfter))
		}
		return true
	}
	for i := range active.Limits {
		if selects(active, i) {
			active.Renew(i, now, 0)
			if out := outstanding(i); out > 0 {
				active.charge(i, out)
			}
		}
	}
	for i := len(in.Limits) - 1; i >= 0; i-- {
		if !in.isMark(i) && selects(&in.Group, i) {
			in.remove(i)
		}
	}
	for _, mark := range marks {
		in.addMark(mark, now)
	}
	return len(marks) > 0
}

// markOf returns the mark for usage of l that would have lasted for the given time. Its life is a
// power of two seconds, so that few different limits are needed.
func markOf(l *Limit, lasts time.Duration) Limit {
	life := time.Second
	if l.refills() {
		life = minBucketMarkLife
	}
	for (life < lasts || l.refills() && l.Count == 0) && life < maxMarkLife {
		life *= 2
	}
	return Limit{
		Algorithm: FirstHitWindow, Count: markSize, Burst: markSize, Per: life, Tag: ^l.Tag, Durable: l.IsDurable(),
	}
}

// markSize is the count of every mark. It is an arbitrary number that no policy uses.
const markSize = MaxTokens - 0x7265736574

func (in *Inactive) isMark(i int) bool {
	return in.Limits[i].Burst == markSize && in.Limits[i].Algorithm == FirstHitWindow
}

// markFor returns the index of the mark of the limit with a tag, or -1.
func (in *Inactive) markFor(tag uint64) int {
	return slices.IndexFunc(in.Limits, func(l Limit) bool { return l.Tag == ^tag })
}

// addMark starts a mark at now. It replaces an earlier mark of the limit, and lasts at least as long.
// Its usage counts the resets.
func (in *Inactive) addMark(mark Limit, now Instant) {
	earlier, _ := in.LastReset(^mark.Tag, now)
	if i := in.markFor(^mark.Tag); i >= 0 {
		old := &in.Limits[i]
		for left := old.Per - time.Duration(now-Instant(in.States[i].Frac)); mark.Per < left; {
			mark.Per *= 2
		}
		mark.Durable = mark.Durable || old.Durable
		in.remove(i)
	}
	g := Group{Limits: []Limit{mark}, States: make([]State, 1)}
	g.Start(now)
	g.charge(0, earlier+1)
	in.Add(&g, 0)
	if len(in.Limits) > maxInactive {
		in.remove(0)
	}
}

// LastReset returns the number and time of the latest reset of the limit with a tag. The number is 0 if
// the limit has no mark. Unlike the time, it stays exactly the same when the key moves to another node.
func (in *Inactive) LastReset(tag uint64, now Instant) (number int64, at Instant) {
	i := in.markFor(tag)
	if i < 0 || in.isNew(i, now) {
		return 0, 0
	}
	return in.used(i, now), Instant(in.States[i].Frac)
}

// OnlyMarks reports whether in has no usage apart from the marks of resets.
func (in *Inactive) OnlyMarks() bool {
	for i := range in.Limits {
		if !in.isMark(i) {
			return false
		}
	}
	return true
}

// Refundable returns costs, which were charged to limits at taken, with 0 for each limit that has been
// reset since. It does not modify costs.
func (in *Inactive) Refundable(limits []Limit, costs []int64, now, taken Instant) []int64 {
	for j := range limits {
		if i := in.markFor(limits[j].Tag); i >= 0 && !in.isNew(i, now) && taken < Instant(in.States[i].Frac) {
			costs = slices.Clone(costs)
			costs[j] = 0
		}
	}
	return costs
}

// AfterReset returns a copy of the costs of limits, with 0 for those that a reset with a tag clears.
func AfterReset(limits []Limit, costs []int64, tag uint64) []int64 {
	left := make([]int64, len(costs))
	for i := range min(len(costs), len(limits)) {
		if tag != AllLimits && limits[i].Tag != tag {
			left[i] = costs[i]
		}
	}
	return left
}

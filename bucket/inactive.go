package bucket

import "slices"

// Inactive keeps the usage of limits that a key is not currently checked against. These are limits
// that were removed, and other algorithms or windows of its current limits, such as those of
// another tier or billing day. The usage drains or expires as usual, and applies again when the key
// returns to the limit.
//
// Limits are matched by Tag, and untagged limits are not kept. Every charge to a tag also goes to
// its inactive limits, so that alternating between windows gains nothing. The inactive limits of a
// tag are dropped once no limit with that tag has any usage.
//
// The zero Inactive is empty. Its Group is ordered by time of deactivation, and has its own Log.
type Inactive struct{ Group }

// maxInactive bounds the number of limits in an Inactive. The oldest are evicted first.
const maxInactive = 16

// Tidy advances the inactive limits to now, and drops those whose tag has no usage. active is the
// key's group. Call Tidy before charging it.
func (in *Inactive) Tidy(active *Group, now Instant) {
	in.Wall = active.Wall
	in.Refill(now, 0)
	for i := len(in.Limits) - 1; i >= 0; i-- {
		if tag := in.Limits[i].Tag; !in.isUsed(tag, now) && !active.isUsed(tag, now) {
			in.remove(i)
		}
	}
}

// isUsed reports whether a limit with the tag has usage at now.
func (g *Group) isUsed(tag uint64, now Instant) bool {
	for i := range g.Limits {
		if g.Limits[i].Tag == tag && !g.isNew(i, now) {
			return true
		}
	}
	return false
}

// Keep copies the limits of g that next does not continue. Call it before Group.Rearranged.
func (in *Inactive) Keep(g *Group, next []Limit, now Instant) {
	in.Tidy(g, now)
	for i := range g.Limits {
		l := &g.Limits[i]
		if l.Tag == 0 || indexOfKind(next, l) >= 0 || g.isNew(i, now) && !in.isUsed(l.Tag, now) {
			continue
		}
		if stale := indexOfKind(in.Limits, l); stale >= 0 {
			in.remove(stale)
		}
		in.Add(g, i)
	}
}

// Add appends a copy of limit i of g.
func (in *Inactive) Add(g *Group, i int) {
	if in.Log == nil {
		in.Log = new(Log)
	}
	in.Limits, in.States = append(in.Limits, g.Limits[i]), append(in.States, g.copyState(i, in.Log))
}

// Resume gives g the inactive usage of the limits in next. g is the result of Group.Rearranged with
// from, and adopts next afterwards. outstanding is the number of leased or held tokens.
func (in *Inactive) Resume(g *Group, next []Limit, from []int, outstanding int64) {
	for j := range next {
		i := indexOfKind(in.Limits, &next[j])
		same := i >= 0
		for k := range in.Limits {
			if !same && from[j] < 0 && in.Limits[k].Tag == next[j].Tag {
				i = k // another window of a limit that was removed
			}
		}
		if i < 0 || from[j] >= 0 && g.Limits[j].IsKindOf(&next[j]) {
			continue
		}
		if g.Limits[j].IsLogged() {
			g.Log.drop(&g.States[j])
		}
		if in.Limits[i].IsLogged() && g.Log == nil {
			g.Log = new(Log) // only until g adopts next, which has no sliding window
		}
		g.Limits[j], g.States[j] = in.Limits[i], in.copyState(i, g.Log)
		if from[j] < 0 {
			g.charge(j, outstanding) // they may be spent or returned, and were not yet charged to this limit
		}
		if same {
			in.remove(i)
		}
	}
	for len(in.Limits) > maxInactive {
		in.remove(0)
	}
}

// Follow charges each inactive limit the cost that the limit with the same tag in limits was
// charged at now. A negative cost is a refund.
func (in *Inactive) Follow(limits []Limit, costs []int64, now Instant) {
	in.Refill(now, 0)
	for i, cost := range in.costs(limits, costs) {
		if cost < 0 {
			in.RefundOne(i, -cost, 0)
		} else {
			in.charge(i, max(min(cost, MaxTokens-in.used(i, now)), 0))
		}
	}
}

// FollowDebit is Follow for Group.Debit.
func (in *Inactive) FollowDebit(limits []Limit, costs []int64, now Instant) {
	in.Debit(now, 0, in.costs(limits, costs))
}

// FollowRefund is Follow for Group.RefundTaken.
func (in *Inactive) FollowRefund(limits []Limit, costs []int64, now, taken Instant) {
	in.RefundTaken(now, taken, 0, 0, in.costs(limits, costs), nil)
}

// costs maps the costs of limits to the inactive limits, by tag.
func (in *Inactive) costs(limits []Limit, costs []int64) []int64 {
	own := make([]int64, len(in.Limits))
	for i := range own {
		j := slices.IndexFunc(limits, func(l Limit) bool { return l.Tag == in.Limits[i].Tag })
		if j >= 0 && j < len(costs) {
			own[i] = costs[j]
		}
	}
	return own
}

func (in *Inactive) remove(i int) {
	if in.Limits[i].IsLogged() {
		in.Log.drop(&in.States[i])
	}
	in.Limits, in.States = slices.Delete(in.Limits, i, i+1), slices.Delete(in.States, i, i+1)
}

// indexOfKind returns the index of the limit with the tag, algorithm and windows of l, or -1.
func indexOfKind(limits []Limit, l *Limit) int {
	return slices.IndexFunc(limits, func(other Limit) bool { return other.Tag == l.Tag && l.IsKindOf(&other) })
}

// copyState returns a copy of state i whose entries, if it has any, are in another log.
func (g *Group) copyState(i int, to *Log) State {
	s := g.States[i]
	if g.Limits[i].IsLogged() {
		s.Tokens, s.Frac = g.Limits[i].Burst, 0
		for at, tokens := range g.Log.all(g.States[i]) {
			to.add(&s, at, tokens)
		}
	}
	return s
}

// Usage returns the usage of each limit, rounded up. The group must be up to date at now.
func (g *Group) Usage(now Instant) []int64 {
	all := make([]int64, len(g.Limits))
	for i := range all {
		all[i] = g.used(i, now)
	}
	return all
}

// Skipping returns the limits that a key has after it is checked against asked. Each skipped limit
// is replaced by the key's current limit with the same tag, so that its usage drains or expires as
// before. current lists the key's active limits, and then its inactive ones. If nothing is
// replaced, the result is asked itself.
func Skipping(asked []Limit, current ...[]Limit) []Limit {
	limits := asked
	for i := range asked {
		if !asked[i].Skipped {
			continue
		}
		kept, ok := lastWithTag(asked[i].Tag, current)
		kept.Skipped = true
		if ok && kept != asked[i] {
			limits = slices.Clone(limits)
			limits[i] = kept
		}
	}
	return limits
}

// lastWithTag returns the last limit with a tag in the first list that has one.
func lastWithTag(tag uint64, lists [][]Limit) (Limit, bool) {
	for _, limits := range lists {
		for i := len(limits) - 1; i >= 0; i-- {
			if limits[i].Tag == tag {
				return limits[i], true
			}
		}
	}
	return Limit{}, false
}

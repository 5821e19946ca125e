package bucket

import "slices"

// A ReservedRefund returns the unused part of a reservation to a key that may count a limit in
// several algorithms or windows.
//
// The windows that the key had at the reservation get the tokens back. A window that began later
// may have only a part of them, because the usage that was carried over had drained or was capped.
// So it gets back as much as the reservation's own window did, and ends no lower than the usage of
// that window, capped at its own limit.
type ReservedRefund struct {
	Limits     []Limit // the reservation's own, with tags
	Costs      []int64 // to return to each of Limits
	Inactive   []Limit // the key's inactive limits at the reservation
	Now, Taken Instant
}

// wasCharged reports whether the key had l at the reservation.
func (r *ReservedRefund) wasCharged(l *Limit) bool {
	return indexOfKind(r.Limits, l) >= 0 || indexOfKind(r.Inactive, l) >= 0
}

// Apply refunds the limits of active and of inactive, which may be nil. It calls refundActive with
// costs in the order of active, unless all of them are zero.
func (r *ReservedRefund) Apply(active *Group, inactive *Inactive, refundActive func(costs []int64)) {
	groups, refunds := []*Group{active}, []func([]int64){refundActive}
	if inactive != nil {
		r.Costs = inactive.Refundable(r.Limits, r.Costs, r.Now, r.Taken)
		groups = append(groups, &inactive.Group)
		refunds = append(refunds, func(costs []int64) { inactive.RefundTaken(r.Now, r.Taken, 0, 0, costs, nil) })
	}
	// usage returns the usage of each of r.Limits, or 0 if the key no longer has that window.
	usage := func() []int64 {
		used := make([]int64, len(r.Limits))
		for _, g := range groups {
			for j := range r.Limits {
				if i := indexOfKind(g.Limits, &r.Limits[j]); i >= 0 {
					used[j] = g.usedAt(i, r.Now)
				}
			}
		}
		return used
	}
	// refund returns to limit i of each group what cost says. j is the limit's tag in r.Limits.
	refund := func(cost func(g *Group, i, j int) int64) {
		for n, g := range groups {
			costs := make([]int64, len(g.Limits))
			for i := range costs {
				if j := slices.IndexFunc(r.Limits, func(l Limit) bool { return l.Tag == g.Limits[i].Tag }); j >= 0 {
					costs[i] = max(cost(g, i, j), 0)
				}
			}
			if len(costs) > 0 && slices.Max(costs) > 0 {
				refunds[n](costs)
			}
		}
	}

	before := usage()
	refund(func(g *Group, i, j int) int64 {
		if !r.wasCharged(&g.Limits[i]) {
			return 0
		}
		return r.Costs[j]
	})
	after := usage()
	refund(func(g *Group, i, j int) int64 {
		if r.wasCharged(&g.Limits[i]) || before[j] == after[j] {
			return 0
		}
		return min(before[j]-after[j], g.usedAt(i, r.Now)-min(after[j], g.Limits[i].Capacity()))
	})
}

// usedAt returns the usage of limit i at now. It leaves the state of a token bucket or pacer as it
// is, because a refund depends on when that was last charged.
func (g *Group) usedAt(i int, now Instant) int64 {
	if g.Limits[i].Algorithm <= Pacer {
		defer func(s State) { g.States[i] = s }(g.States[i])
	}
	g.RefillOne(i, now, 0)
	return g.used(i, now)
}

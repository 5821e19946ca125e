package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/rules"
)

// A repeated reservation keeps the keys of the original, even if a newer policy revision gives the
// request different keys.

// matchOriginal aligns the legs of a repeated reservation with the original, which has the given
// number. Legs whose keys were added since then are left out.
//
// missing holds the original's keys that the current policies lack. They are not booked again, but
// the reservation ID must name them, because they may be restored. If the policy of such a key was
// deleted, original is the latest set that had it, and the reservation is billed under that set.
func (e *Engine) matchOriginal(
	ctx context.Context, ls legs, req *policy.Request, number uint64,
) (missing legs, original *rules.Set) {
	type revision struct {
		absent  []*leg // the current legs that this revision lacks
		counted legs   // the revision's own legs, without concurrency limits
	}
	var added []revision
	latest := make(map[bucket.ID]*rules.Set) // by missing key: the latest set that has it
	for set := range e.Rules.Recent {
		former := e.legsUnder(ctx, set, req)
		for i := range former {
			if id := former[i].ID; !ls.has(id) {
				if latest[id] = set; !missing.has(id) {
					missing = append(missing, former[i])
				}
			}
		}
		var absent []*leg
		for i := range ls {
			if l := &ls[i]; !former.covers(l) && !l.Plan.Protects && !l.isFormerSlot {
				absent = append(absent, l)
			}
		}
		if absent != nil && len(former) > 0 { // a revision without keys cannot have booked the original
			counted := slices.DeleteFunc(former, func(l leg) bool { return l.part >= rules.InFlight })
			added = append(added, revision{absent, counted})
		}
	}
	isBooked := func(l leg) bool { return e.isBooked(ctx, &l, number) }
	missing = slices.DeleteFunc(missing, func(l leg) bool { return !isBooked(l) })
	for i := range missing {
		if _, err := e.Rules.Load().Rule(missing[i].Plan.Name); err != nil {
			original = latest[missing[i].ID]
		}
	}
	if len(added) == 0 || len(missing) == 0 && !slices.ContainsFunc(ls, isBooked) {
		return missing, original
	}
	for _, r := range added {
		// A slot is known for some seconds after its reservation has expired, so the other keys decide.
		if len(r.counted) > 0 && !slices.ContainsFunc(r.counted, isBooked) {
			continue
		}
		// If one of the added legs is booked, the reservation is newer than this revision.
		if !slices.ContainsFunc(r.absent, func(l *leg) bool { return isBooked(*l) }) {
			for _, l := range r.absent {
				e.leaveOut(l)
			}
		}
	}
	return missing, original
}

// leaveOutAddedSlots leaves out the slots that a repeated reservation would get only through an
// override which was stored after the original. The other legs have shown whether it is a repetition.
func (e *Engine) leaveOutAddedSlots(ctx context.Context, ls legs, number uint64) {
	if !ls.any(func(l *leg) bool { return l.bookedAmounts != "" }) {
		return
	}
	for i := range ls {
		l := &ls[i]
		if !l.unlimited && l.awaitsOverride() && cmp.Or(l.base, l.Plan).LacksAll() && !e.isBooked(ctx, l, number) {
			e.leaveOut(l)
		}
	}
}

// keepOriginalKey reports whether a check of several keys repeats one that was admitted when it had only
// one of them, whose owner has settled it. If so, it leaves out the other keys.
func (e *Engine) keepOriginalKey(ctx context.Context, ls legs, number uint64) bool {
	for i := range ls {
		l := &ls[i]
		// With a turn in a queue, settled may only mean that this turn was dropped.
		if !l.settled || l.shadow || l.isCharge() || l.turn != 0 || !e.isBooked(ctx, l, number) {
			continue
		}
		for j := range ls {
			if j != i {
				e.leaveOut(&ls[j])
			}
		}
		return true
	}
	return false
}

// isBooked reports whether the key of a leg has a reservation, or had its slot until that expired.
func (e *Engine) isBooked(ctx context.Context, l *leg, number uint64) bool {
	return !l.Plan.Protects && (e.Reservations.Knows(ctx, l.Key, number, 0) ||
		l.part >= rules.InFlight && e.Reservations.Knows(ctx, l.Key, booking.Expired(number), 0))
}

// leaveOut makes a leg admit without being booked.
func (e *Engine) leaveOut(l *leg) {
	l.unlimited = true
	l.d = policy.Decision{Allowed: true, DecidedBy: policy.Exempt, Policy: l.Plan.Name, Node: e.cl.Name}
	l.yieldIfUnlimited()
}

// hasOnlyFormerLimits reports whether a repeated reservation is booked only under limits that have
// since been renamed or removed. Renewing its slot would wrongly take a slot of the current limits.
func (l *leg) hasOnlyFormerLimits() bool {
	own, others := l.bookedAmounts.Split(len(l.Plan.Limits))
	return len(others) > 0 && slices.Max(own) == 0
}

// covers reports whether ls has the key of l. The placeholder for a tier without concurrency limits
// does not cover a leg that has such limits.
func (ls legs) covers(l *leg) bool {
	return ls.any(func(other *leg) bool { return other.ID == l.ID && (!other.Plan.LacksAll() || l.Plan.LacksAll()) })
}

func (ls legs) has(id bucket.ID) bool {
	return ls.any(func(l *leg) bool { return l.ID == id })
}

package engine

import (
	"context"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/rules"
)

// A repeated reservation has the keys of the original, also if a revision has given its request others.

// matchOriginal makes legs stand aside whose keys were added after the reservation with a number was made.
// It returns legs for the keys that the reservation has, and that are missing at present. They are not booked
// again, but its ID has to name them, because they may be restored. If one of their policies is gone, original
// is the latest set that had it, under which the reservation is billed.
func (e *Engine) matchOriginal(
	ctx context.Context, ls legs, req *policy.Request, number uint64,
) (missing legs, original *rules.Set) {
	type revision struct {
		lacked  []*leg // the legs that its set lacks
		counted legs   // its own, without slots
	}
	var added []revision
	latest := make(map[bucket.ID]*rules.Set) // that has a missing key
	for set := range e.Rules.Recent {
		former := e.legsUnder(ctx, set, req)
		for i := range former {
			if id := former[i].ID; !ls.has(id) {
				if latest[id] = set; !missing.has(id) {
					missing = append(missing, former[i])
				}
			}
		}
		var lacked []*leg
		for i := range ls {
			if l := &ls[i]; !former.limits(l) && !l.Plan.Protects && !l.isFormerSlot {
				lacked = append(lacked, l)
			}
		}
		if lacked != nil {
			added = append(added, revision{lacked, slices.DeleteFunc(former, func(l leg) bool { return l.part >= rules.InFlight })})
		}
	}
	isBooked := func(l leg) bool {
		return !l.Plan.Protects && (e.Reservations.Knows(ctx, l.Key, number, 0) ||
			l.part >= rules.InFlight && e.Reservations.Knows(ctx, l.Key, booking.Expired(number), 0))
	}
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
		// If one of them is booked, the reservation is newer than that set.
		if !slices.ContainsFunc(r.lacked, func(l *leg) bool { return isBooked(*l) }) {
			for _, l := range r.lacked {
				e.leaveOut(l)
			}
		}
	}
	return missing, original
}

// leaveOut makes a leg admit without being booked.
func (e *Engine) leaveOut(l *leg) {
	l.unlimited = true
	l.d = policy.Decision{Allowed: true, DecidedBy: policy.Exempt, Policy: l.Plan.Name, Node: e.cl.Name}
	l.yieldIfUnlimited()
}

// hasOnlyOthers reports whether a repeated reservation has nothing of the leg's current limits, because its
// own were renamed or removed. Renewing its slot would take one of these.
func (l *leg) hasOnlyOthers() bool {
	own, others := l.has.Split(len(l.Plan.Limits))
	return len(others) > 0 && slices.Max(own) == 0
}

// limits reports whether ls has the key of l. The placeholder of a tier without concurrency limits does
// not stand for a leg that has some.
func (ls legs) limits(l *leg) bool {
	return ls.any(func(other *leg) bool { return other.ID == l.ID && (!other.Plan.LacksAll() || l.Plan.LacksAll()) })
}

func (ls legs) has(id bucket.ID) bool {
	return ls.any(func(l *leg) bool { return l.ID == id })
}

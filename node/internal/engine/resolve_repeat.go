package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/record"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// A repeated check or reservation keeps the keys and the bill of the original, even if a newer policy
// revision gives the request different ones.

// matchOriginal aligns the legs of a request under set with those of the original, if it is a repetition.
// Legs whose keys were added since then are left out.
//
// missing holds the original's keys that the current policies lack. They are not booked again, but
// a reservation ID must name them, because they may be restored. billedBy is the latest Set that bills
// the policies of the original.
func (e *Engine) matchOriginal(
	ctx context.Context, set *rules.Set, ls legs, req *policy.Request, reserves bool, id record.Identity,
) (missing legs, billedBy *rules.Set) {
	if req.ID == "" || req.Limit != nil { // it cannot be repeated, or no revision changes its key
		return nil, set
	}
	var revisions []revision
	for former := range e.Rules.Former(booking.IDWindow + 1) {
		revisions = append(revisions, revision{former, e.formerLegs(ctx, former, req, reserves)})
	}
	if revisions == nil { // the keys and bills have not changed since the oldest possible original
		return nil, set
	}
	answers := make(map[bucket.ID]bool)
	isBooked := func(l *leg) bool {
		if _, asked := answers[l.ID]; !asked {
			answers[l.ID] = e.isBooked(ctx, l, id.Number)
		}
		return answers[l.ID]
	}
	var added []*leg
	for _, r := range slices.Backward(revisions) { // a missing key has the latest settings that it had
		for i := range r.legs {
			if l := &r.legs[i]; !ls.has(l.ID) && !missing.has(l.ID) && isBooked(l) {
				missing = append(missing, *l)
			}
		}
		added = append(added, r.addedSince(ls, isBooked)...)
	}
	if added == nil && missing == nil {
		return nil, set
	}
	original := slices.Clone(missing)
	for i := range ls {
		if l := &ls[i]; slices.Contains(added, l) {
			e.leaveOut(l)
		} else {
			original = append(original, *l)
		}
	}
	for _, r := range slices.Backward(append(revisions, revision{set, ls})) {
		if slices.Equal(r.legs.billedPolicies(), original.billedPolicies()) {
			return missing, r.set
		}
	}
	return missing, set
}

// A revision is a Set, and the legs that a request has under it.
type revision struct {
	set  *rules.Set
	legs legs
}

// addedSince returns the current legs that the revision lacks, if the request was booked under it.
func (r revision) addedSince(current legs, isBooked func(*leg) bool) (added []*leg) {
	for i := range current {
		if l := &current[i]; !r.legs.covers(l) && !l.Plan.Protects {
			added = append(added, l)
		}
	}
	// A slot is known for some seconds after its reservation has expired, so the other keys decide.
	hasRates := r.legs.any(func(l *leg) bool { return l.part < rules.InFlight })
	decides := func(l *leg) bool { return (l.part < rules.InFlight || !hasRates) && isBooked(l) }
	// If one of the added legs is booked, the original is newer than this revision.
	if added == nil || !r.legs.any(decides) || slices.ContainsFunc(added, isBooked) {
		return nil
	}
	return added
}

// billedPolicies returns the sorted names of the legs' policies that meter usage.
func (ls legs) billedPolicies() (names []string) {
	for i := range ls {
		if pl := ls[i].Plan; pl.Policy.Usage != nil {
			names = append(names, pl.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// leaveOutAddedSlots leaves out the slots that a repeated reservation would get only through an
// override which was stored after the original. The other legs have shown whether it is a repetition.
func (e *Engine) leaveOutAddedSlots(ctx context.Context, ls legs, number uint64) {
	if !ls.any(func(l *leg) bool { return l.bookedAmounts != "" }) {
		return
	}
	for i := range ls {
		l := &ls[i]
		hasSlotsOnlyByOverride := !l.unlimited && l.awaitsOverride() && cmp.Or(l.base, l.Plan).LacksAll()
		if hasSlotsOnlyByOverride && !e.isBooked(ctx, l, number) {
			e.leaveOut(l)
		}
	}
}

// keepOriginalKey reports whether a check of several keys repeats one that had only one of these keys,
// and was therefore settled as soon as it was admitted. If so, it leaves out the other keys.
func (e *Engine) keepOriginalKey(ctx context.Context, ls legs, number uint64) bool {
	for i := range ls {
		l := &ls[i]
		mayBeOriginal := l.settled && !l.shadow && !l.isCharge()
		if !mayBeOriginal || !e.isBooked(ctx, l, number) {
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
	return !l.Plan.Protects && (e.Reservations.Knows(ctx, l.Key, number) ||
		l.part >= rules.InFlight && e.Reservations.Knows(ctx, l.Key, booking.Expired(number)))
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

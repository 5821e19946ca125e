package engine

import (
	"context"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/reservations"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// Limits that are off are asked as usual, so owners, Redis, leases and cached denials know nothing of the
// switch. If such a limit denies a request, the request is asked again at a cost of 0 for all rates that are off,
// and for each quota that is off and has denied it. So the limits that stay on still decide, and a rate holds what
// it would if it were on. The quotas are charged afterwards.

// A waiver has the limits of a key that are asked at a cost of 0.
type waiver struct {
	plan   *rules.Plan // that limits refers to
	limits uint16
	owed   []int64 // by limit: the waived costs of quotas, or nil

	deniedUnder *rules.Switch // non-nil if the key would have denied the request
	isSkipped   bool          // the key is marked as unlimited for now, because its owner has nothing to decide
}

// waivedSalt derives the number under which a check with a request ID is charged to its waived quotas.
const waivedSalt = 0x776169766564

// askWhileOff calls ask, which is stages 5 and 6, until no limit that is off denies the request. reserves is
// set for a reservation.
func (e *Engine) askWhileOff(
	ctx context.Context, ls legs, reserves bool, ask func() (outcome, error),
) (out outcome, err error) {
	out, err = ask()
	if !e.Rules.AnyOff() && !ls.any((*leg).isWaived) {
		return out, err
	}
	for err == nil && !out.admitted && ls.waive(out.late, e.cl.Name) {
		out, err = ask()
	}
	for i := range ls {
		if l := &ls[i]; l.isWaived() && l.waiver.isSkipped {
			l.unlimited, l.waiver.isSkipped = false, false
		}
	}
	if err != nil || !out.admitted {
		return out, err
	}
	ls.countWouldDeny()
	for i := range ls {
		ls[i].dropDelay()
		if ls[i].isWaived() {
			e.admitWaived(ctx, &ls[i], reserves)
		}
	}
	return out, nil
}

func (l *leg) isWaived() bool { return l.waiver != nil }

// owesQuotas reports whether the cost of some quota is waived.
func (l *leg) owesQuotas() bool { return l.isWaived() && l.waiver.owed != nil }

// wouldDeny reports whether the leg has admitted the request only because limits are off.
func (l *leg) wouldDeny() bool { return l.isWaived() && l.waiver.deniedUnder != nil }

// waive prepares the legs of a denied attempt for another one, and reports whether that may end differently.
// late is as in outcome.
func (ls legs) waive(late bool, node string) (again bool) {
	if !late && !ls.any((*leg).isDeniedWhileOff) {
		return false
	}
	for i := range ls {
		l := &ls[i]
		off := l.Plan.Off()
		if l.shadow || l.unlimited || l.op == opRefund || l.isCharge() || off.Limits() == 0 {
			continue
		}
		limits, isDenied := off.Rates, l.isDeniedWhileOff()
		switch {
		case late, isDenied && l.d.Degraded: // the answer does not show which quota lacks room
			limits |= off.Quotas
		case isDenied:
			limits |= 1 << l.Plan.LimitNamed(l.d.LimitName)
		}
		if !l.waiveLimits(limits) {
			continue
		}
		again = true
		if isDenied && l.d.Refusal != policy.Paused {
			l.waiver.deniedUnder = off.Switch
		}
		l.silent = l.d.Degraded // do not wait for the same owner twice
		l.restoreOperation()
		l.skipIfFree(node)
	}
	return again
}

// isDeniedWhileOff reports whether the leg's answer is a denial that names a limit which is off.
func (l *leg) isDeniedWhileOff() bool {
	if l.shadow || l.err != nil || l.d.Allowed || l.settled {
		return false
	}
	limit := l.Plan.LimitNamed(l.d.LimitName)
	return limit >= 0 && l.Plan.Off().Has(limit)
}

// waiveLimits sets the costs of further limits to 0, and reports whether there were any.
func (l *leg) waiveLimits(limits uint16) bool {
	if limits == 0 || l.isWaived() && limits&^l.waiver.limits == 0 {
		return false
	}
	if !l.isWaived() {
		l.waiver = &waiver{plan: l.Plan}
	}
	l.waiver.limits |= limits
	l.applyWaiver()
	for i := range l.expected {
		if l.waiver.limits&(1<<i) != 0 {
			l.expected[i] = 0
		}
	}
	return true
}

// applyWaiver sets the costs of the waived limits to 0, and notes what the quotas among them are owed.
func (k *key) applyWaiver() {
	w := k.waiver
	if w.plan != k.Plan { // an override has other limits
		w.plan, w.limits, w.owed = k.Plan, k.Plan.Off().Rates, nil
	}
	each := rules.CostList(len(k.Plan.Limits), k.Cost, k.Each)
	for i, cost := range each {
		if w.limits&(1<<i) == 0 {
			continue
		}
		if cost > 0 && rules.IsQuota(&k.Plan.Limits[i]) {
			if w.owed == nil {
				w.owed = make([]int64, len(each))
			}
			w.owed[i] = cost
		}
		each[i] = 0
	}
	k.Cost, k.Each = slices.Max(each), each
	if k.Cost == 0 {
		k.Each = nil
	}
}

// skipIfFree admits a waived leg without asking it again, if it costs nothing any more. Its first answer has shown
// that the key is not paused, and that no override stops it. Rates and quotas still need their bookings.
func (l *leg) skipIfFree(node string) {
	isSlot := l.part == rules.InFlight
	hasAnswered := l.d.LimitName != "" && l.pause == 0
	if l.Cost > 0 || !hasAnswered || (l.booking != nil && !isSlot) {
		return
	}
	l.hold, l.booking = nil, nil
	l.unlimited = true
	l.waiver.isSkipped = !isSlot // a reservation without a slot must not renew one
	answer := bucket.Decision{Allowed: true, ResetAfter: l.d.ResetAfter}
	l.Plan.Describe(&l.d, answer, l.Plan.LimitNamed(l.d.LimitName), policy.Shadow, node)
	l.d.Overage = false
	l.d.Degraded = l.silent
	if isSlot {
		l.yieldIfUnlimited()
	}
}

// waiveCharges keeps the costs of past requests from putting rates that are off into debt. est is nil for a check.
func (ls legs) waiveCharges(est *estimate) {
	for i := range ls {
		if l := &ls[i]; !l.shadow && l.isPastRequest(est) {
			l.waiveLimits(l.Plan.Off().Rates)
		}
	}
}

// dropDelay removes the delay that a pacer has imposed on an admitted leg, unless a pacer stays on.
func (l *leg) dropDelay() {
	if l.shadow || l.d.Wait() == 0 {
		return
	}
	off := l.Plan.Off()
	for i := range l.Plan.Limits {
		if l.Plan.Limits[i].Algorithm == bucket.Pacer && l.CostOf(i) > 0 && !off.Has(i) {
			return
		}
	}
	if off.Limits() != 0 {
		l.d.RetryAfter = 0
	}
}

// countWouldDeny counts an admitted request once for each switch without which it would have been denied.
func (ls legs) countWouldDeny() {
	var buf [4]*rules.Switch
	counted := buf[:0]
	for i := range ls {
		l := &ls[i]
		var s *rules.Switch
		switch {
		case !l.asksAdmission() || l.simulated:
		case l.wouldDeny():
			s = l.waiver.deniedUnder
		case l.shadow && l.part == rules.InFlight && !l.d.Allowed: // protect is off: see locateMatching
			s = l.Plan.Off().Switch
		}
		if s != nil && !slices.Contains(counted, s) {
			s.WouldDeny.Add(1)
			counted = append(counted, s)
		}
	}
}

// admitWaived completes a waived leg of an admitted request. A check is charged to its quotas now, and a reservation
// when it is settled.
func (e *Engine) admitWaived(ctx context.Context, l *leg, reserves bool) {
	if l.unlimited || l.isCharge() {
		return
	}
	if l.Cost == 0 { // so that no header tells the client to wait
		l.d.DecidedBy = policy.Shadow
	}
	if !l.owesQuotas() || l.op != opTake {
		return
	}
	if !reserves {
		e.chargeOwed(ctx, l)
	}
	each := rules.CostList(len(l.Plan.Limits), l.Cost, l.Each)
	for i, cost := range l.waiver.owed {
		each[i] += cost
		if l.expected != nil {
			l.expected[i] += cost
		}
		l.d.Overage = l.d.Overage || cost > 0 && l.Plan.Limits[i].Overage() > 0
	}
	l.Cost, l.Each = slices.Max(each), each
}

// chargeOwed charges the waived quotas of a check. It waits for the first attempt, so that the caller's next
// operation sees the usage. The outbox retries.
func (e *Engine) chargeOwed(ctx context.Context, l *leg) {
	k := key{Key: l.Key}
	k.Cost, k.Each = slices.Max(l.waiver.owed), l.waiver.owed
	k.booking = newCharge()
	k.booking.Valid = lateChargeTTL
	if l.booking != nil { // repetitions that run concurrently must be charged once
		k.booking.Number, k.booking.Valid = l.booking.Number^waivedSalt, booking.IDWindow
	}
	until := e.cl.Elapsed()
	if !l.d.Degraded {
		until = e.deadlineOf(ctx, legs{{key: k}})
	}
	if k.Plan.IsStrict() {
		e.chargeInRedis(ctx, &k, until)
		return
	}
	u := reservations.NewUpdate(&k.Key, k.booking)
	u.Charge = false // the owner has to accept it even if the key's override changes meanwhile
	u.Granted, u.Unbooked = true, true
	timer := time.NewTimer(until - e.cl.Elapsed())
	defer timer.Stop()
	select {
	case <-e.Reservations.Outbox.Deliver(u):
	case <-timer.C:
	case <-ctx.Done():
	}
}

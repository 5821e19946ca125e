package single

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dchest/siphash"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/estimates"
	"github.com/drossel-dev/drossel/node/internal/reservations"
	"github.com/drossel-dev/drossel/node/internal/rules"
)

// Reserve reserves tokens for a request whose cost is known when it has ended. The request must not be sent unless the answer is Allowed. Then call Begin when
// it is sent, unless ReserveRequest.Begin says so at once, and Settle when it has ended, or Cancel if it was never sent. If nobody does, what is held gives
// itself back at the end of its Life, and of a request that has begun the reserved tokens count.
//
// Of each unit as much is reserved as such requests usually cost, or what Costs says if that is less. The errors are those of Check.
func (l *Limiter) Reserve(ctx context.Context, r policy.ReserveRequest) (res policy.Reservation, err error) {
	if err := l.accepts(ctx); err != nil {
		return res, err
	}
	if err := reservations.Check(&r); err != nil {
		return res, err
	}
	all, err := l.reservedLists(l.rules.Load(), &r.Request, true, &res.Decision)
	if err != nil || len(all) == 0 && !res.Allowed {
		return res, err
	}
	now, sent := time.Now(), l.elapsed()
	id := reservations.ID{Ends: now.Add(r.Life + reservations.SettleWithin).Unix(), Number: rand.Uint64(), Life: r.Life}
	if r.ID != "" {
		id.Number = l.requestNumber(r.ID)
	}
	how := booking.Request{Verb: booking.Ask, State: booking.Held, Life: r.Life, Valid: r.Life + reservations.SettleWithin}
	if r.Begin {
		how.State = booking.Begun
	}
	if len(all) > 0 {
		id.Kind = estimates.KindOf(all[0].request.id, &r.Request)
		if res.Costs, err = l.estimate(all, id.Kind, &r.Request); err != nil {
			return policy.Reservation{}, err
		}
		defer all.release(l)
		if l.book(all, how, id.Number, &res.Decision); !res.Allowed {
			if r.ID != "" && slices.ContainsFunc(all, func(a list) bool { return a.request.isOver && !a.part.IsShadow() }) {
				err = reservations.ErrOver
			}
			return policy.Reservation{Decision: res.Decision}, err
		}
	}
	var ps places
	for i := range all {
		a := &all[i]
		if !a.d.Allowed { // in shadow mode
			continue
		}
		if a.part >= rules.InFlight {
			ps.add(a.request.word(a.plan), a.plan, a.part)
		}
		id.Keys = append(id.Keys, reservations.Key{
			ID: a.request.id, Policy: rules.NameHash(a.plan.Name), Part: a.part, Terms: a.plan.Policy.Terms(&a.req), Cost: a.request.cost, Each: a.request.each,
			Variant: a.plan.VariantFor(nil, &a.req),
		})
	}
	res.Lost = l.renew(&ps, sent, r.Life)
	res.ID, res.Life = id.Text(l.secrets.reservations), r.Life
	return res, nil
}

// checkOnce decides a request that may be sent again: each key remembers that it was admitted, and charges it once.
func (l *Limiter) checkOnce(set *rules.Set, req *policy.Request, d *policy.Decision) error {
	if err := reservations.CheckOnce(req); err != nil {
		return err
	}
	all, err := l.reservedLists(set, req, false, d)
	if err != nil || len(all) == 0 {
		return err
	}
	how := booking.Request{Verb: booking.Ask, State: booking.Settled, Valid: reservations.OnceFor}
	if len(all) > 1 { // one key may deny what another has admitted
		how.State = booking.Begun
	}
	l.book(all, how, l.requestNumber(req.ID), d)
	return nil
}

// requestNumber returns the number of a reservation that a request has by its ID.
func (l *Limiter) requestNumber(id string) uint64 {
	return siphash.Hash(l.secrets.requests[0], l.secrets.requests[1], []byte(id))
}

// reservedLists returns the lists of limits that a request needs. If there are none, the request is decided.
func (l *Limiter) reservedLists(set *rules.Set, req *policy.Request, reserves bool, d *policy.Decision) (lists, error) {
	if req.Attributes != nil {
		if l.identify(set, req, d) {
			return nil, nil
		}
		lookAtTier(set, req)
	}
	named, err := ruleOf(set, req)
	if err != nil {
		return nil, err
	}
	return l.listsOf(set, named, nil, req, reserves, d)
}

// estimate returns how much is reserved of each unit, and has the lists cost that.
func (l *Limiter) estimate(all lists, kind uint64, req *policy.Request) (costs map[string]int64, err error) {
	var room [8]policy.Hold
	holds := room[:0]
	for i := range all {
		holds = all[i].plan.Policy.Holds(&all[i].req, holds)
	}
	costs = l.estimates.Costs(kind, req, holds)
	if len(holds) == 0 {
		return costs, nil
	}
	for i := range all {
		a := &all[i]
		a.req.Costs = costs
		if err := a.request.price(a.plan, &a.req); err != nil {
			return nil, err
		}
	}
	return costs, nil
}

// book books the costs of all lists, or of none.
func (l *Limiter) book(all lists, how booking.Request, number uint64, d *policy.Decision) {
	how.Try = rand.Uint64()
	admitted := true
	for i := range all {
		a := &all[i]
		a.prepare(how, number)
		l.decide(a.plan, &a.request, &a.d)
		admitted = admitted && (a.part.IsShadow() || a.d.Allowed)
	}
	all.describe(false, d)
	for i := range all {
		l.finish(&all[i], admitted)
	}
}

// prepare says how the cost of a list is booked.
func (a *list) prepare(how booking.Request, number uint64) {
	if a.request.isCharge() && how.State == booking.Settled {
		how.Verb = booking.Settle
	}
	if how.Number = number ^ a.request.id.Lo; a.part >= rules.InFlight {
		how.InFlight, how.Life = true, booking.CallQuiet
	}
	a.request.booking = &how
}

// finish drops what a list has booked if another one has denied the request. What a failure rule has admitted is booked as soon as there is room.
func (l *Limiter) finish(a *list, admitted bool) {
	w := a.request.word(a.plan)
	switch {
	case admitted && a.d.Allowed && (a.part >= rules.InFlight || !a.d.Degraded):
	case admitted && a.d.Allowed:
		w.Granted = true
		l.words.Owe(w)
	case !a.d.Allowed && !a.d.Degraded: // nothing is booked
	default:
		w.Verb = booking.Drop
		l.words.Owe(w)
	}
}

// word returns what was said last of the reservation of a request.
func (q *request) word(pl *rules.Plan) *reservations.Word {
	return &reservations.Word{ID: q.id, Partition: q.part, Group: pl.Group, Request: *q.booking, Cost: q.cost, Each: q.each}
}

// claim decides about one more request in flight while there is no room for reservations.
func (l *Limiter) claim(pl *rules.Plan, q *request) (a bucket.Decision, limit int) {
	most, limit := pl.CallsShare(1, 0, q.each)
	calls, ok := l.words.Claim(q.id, q.booking.Number, most)
	if !ok {
		return bucket.Decision{RetryAfter: rules.RetryUnreachable}, limit
	}
	q.claims++
	return bucket.Decision{Allowed: true, Remaining: most - calls}, limit
}

// release ends what claim has claimed: by now the requests are renewed, or they have not begun.
func (ls lists) release(l *Limiter) {
	for i := range ls {
		for q := &ls[i].request; q.claims > 0; q.claims-- {
			l.words.Release(q.id)
		}
	}
}

// places are those that one request has in flight.
type places struct{ enforced, shadow []reservations.Place }

func (ps *places) add(w *reservations.Word, pl *rules.Plan, part rules.Part) {
	each := w.Each
	place := reservations.Place{Word: *w, Alone: func() int64 {
		if pl.Fallback.Denies >= 0 {
			return 0
		}
		calls, _ := pl.CallsShare(1, 0, each)
		return calls
	}}
	if place.State, place.Granted = booking.Begun, true; part.IsShadow() {
		ps.shadow = append(ps.shadow, place)
	} else {
		ps.enforced = append(ps.enforced, place)
	}
}

// renew keeps the places of a request that were asked for at a time, for as long as life. lost is closed when one of them is lost; it is nil if there are
// none.
func (l *Limiter) renew(ps *places, sent, life time.Duration) (lost <-chan struct{}) {
	if len(ps.shadow) > 0 {
		l.words.Renew(ps.shadow, sent, life)
	}
	if len(ps.enforced) == 0 {
		return nil
	}
	return l.words.Renew(ps.enforced, sent, life)
}

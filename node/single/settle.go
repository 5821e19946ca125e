package single

import (
	"context"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/reservations"
	"github.com/drossel-dev/drossel/node/internal/rules"
)

// A reservation is known only to the Limiter that has made it.

// Begin says that the request of a reservation is sent to its backend now. It must not be sent unless the answer is Allowed: what was held may have given
// itself back, and somebody else may have it. The error wraps policy.ErrInvalid if id is none, or has ended, or is that of ctx. It may be repeated.
//
// A request that lasts longer than its Life keeps its place in a limit in flight if Begin is called again before that is over. The answer has the ID to go on
// with: an ID can be used for its Life and 15 minutes more.
func (l *Limiter) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	return l.ask(ctx, id, nil)
}

// Extend reserves more for a request that is under way: to are the totals, by unit. If the answer is not Allowed, the request has to end with what it has.
// Otherwise Extend is as Begin.
func (l *Limiter) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	return l.ask(ctx, id, to)
}

func (l *Limiter) ask(ctx context.Context, id string, to map[string]int64) (res policy.Reservation, err error) {
	r, words, err := l.wordsOf(ctx, id, to)
	if err != nil {
		return res, err
	}
	valid, sent := validFor(&r), l.elapsed()
	res = policy.Reservation{ID: id, Life: r.Life, Costs: to, Decision: policy.Decision{Allowed: true, DecidedBy: policy.Owner, Node: l.cfg.Name}}
	if valid < reservations.SettleWithin+r.Life/2 { // it goes on for long
		r.Ends = time.Now().Add(r.Life + reservations.SettleWithin).Unix()
		res.ID = r.Text(l.secrets.reservations)
	}
	var ps places
	for i := range words {
		w := &words[i]
		w.Request = booking.Request{Verb: booking.Ask, State: booking.Begun, Number: w.Number, Life: r.Life, Valid: valid}
		if w.part >= rules.InFlight {
			w.InFlight, w.Life = true, booking.CallQuiet
		} else if to != nil {
			w.Cost, w.Each = r.Keys[i].AtLeast(w.Each)
		}
		b, err := l.say(&w.Word)
		l.hear(w, &b, err, &res.Decision, &ps)
	}
	if res.Allowed {
		res.Lost = l.renew(&ps, sent, r.Life)
	}
	return res, nil
}

// hear takes in the answer about one key. err says that there was no room for the reservation.
func (l *Limiter) hear(w *said, b *table.Booked, err error, d *policy.Decision, ps *places) {
	switch {
	case err == nil && b.Decision.Allowed && w.InFlight:
		ps.add(&w.Word, w.plan, w.part)
	case err == nil && b.Decision.Allowed, w.part.IsShadow():
	case err == nil:
		if d.Allowed {
			w.plan.Describe(d, b.Decision, b.Which, policy.Owner, l.cfg.Name)
		}
	case w.plan.Fallback.Denies >= 0:
		if d.Allowed {
			w.plan.Describe(d, bucket.Decision{RetryAfter: rules.RetryUnreachable}, w.plan.Fallback.Denies, policy.Timeout, l.cfg.Name)
		}
		d.Degraded = true
	case w.InFlight:
		d.Degraded = true
		ps.add(&w.Word, w.plan, w.part)
	default:
		d.Degraded, w.Granted = true, true
		l.words.Owe(&w.Word)
	}
}

// Settle says what a request has really used, by unit, for good. 0 is a number, and of a unit that is missing the reserved tokens count. What was not used
// comes back, and more is booked as well, into debt if need be. It may be repeated: the first settlement counts.
//
// The error wraps policy.ErrInvalid if id is none, or can't be settled any more, or if used has an unknown unit.
func (l *Limiter) Settle(ctx context.Context, id string, used map[string]int64) (s policy.Settlement, err error) {
	if err := l.Policies().CheckUsed(used); err != nil {
		return s, err
	}
	r, words, err := l.wordsOf(ctx, id, used)
	if err != nil {
		return s, err
	}
	if s.Repeated, s.Estimated = l.settleAll(&r, words); s.Repeated {
		return s, nil
	}
	if l.estimates.LearnUsed(r.Kind, used) {
		for i := range words {
			l.estimates.LearnUnused(r.Kind, used, words[i].plan.Policy.PricedUnits())
		}
	}
	s.Used = used
	return s, nil
}

// Cancel says that the request of a reservation was never sent: all comes back. Otherwise it is as Settle.
func (l *Limiter) Cancel(ctx context.Context, id string) error {
	r, words, err := l.wordsOf(ctx, id, nil)
	if err != nil {
		return err
	}
	for i := range words {
		words[i].unsaid, words[i].Cost, words[i].Each = 0, 0, nil
	}
	l.settleAll(&r, words)
	return nil
}

func (l *Limiter) settleAll(r *reservations.ID, words []said) (repeated, estimated bool) {
	valid := validFor(r)
	for i := range words {
		w := &words[i]
		if w.part >= rules.InFlight {
			w.Cost, w.Each = 0, nil
		}
		w.Request = booking.Request{Verb: booking.Settle, Number: w.Number, Valid: valid, Keep: w.unsaid}
		estimated = estimated || w.unsaid&^w.plan.Policy.LimitsOf(policy.Requests) != 0
		switch b, err := l.say(&w.Word); {
		case err != nil: // what was used was used
			l.words.Owe(&w.Word)
		case b.Gone:
			repeated = repeated || !w.part.IsShadow()
		}
	}
	return repeated, estimated
}

// validFor returns how long a reservation may still be settled.
func validFor(r *reservations.ID) time.Duration {
	return max(time.Until(time.Unix(r.Ends, 0)), time.Second)
}

// said is what is said of one key of a reservation.
type said struct {
	reservations.Word
	plan   *rules.Plan
	part   rules.Part
	unsaid uint16 // the limits of which the caller has not said what was used
}

// wordsOf reads the ID of a reservation, and returns a word for each of its keys with what the given tokens cost there. Keys of policies that are gone are
// left out.
func (l *Limiter) wordsOf(ctx context.Context, id string, tokens map[string]int64) (r reservations.ID, words []said, err error) {
	if err := l.accepts(ctx); err != nil {
		return r, nil, err
	}
	if r, err = reservations.ReadID(id, l.secrets.reservations, time.Now().Unix()); err != nil {
		return r, nil, err
	}
	set := l.rules.Load()
	r.Keys = slices.DeleteFunc(r.Keys, func(k reservations.Key) bool {
		pl := set.PlanOf(k.Policy, k.Part, k.Variant)
		if pl == nil {
			return true
		}
		w := said{plan: pl, part: k.Part}
		w.Word = reservations.Word{ID: k.ID, Partition: l.partitions.Partition(k.ID.Bytes()), Group: pl.Group, Cost: k.Cost, Each: k.Each}
		if w.Number = r.Number ^ k.ID.Lo; len(k.Each) != len(pl.Limits) { // the costs are the same, or the policy has changed
			w.Each = nil
		}
		switch {
		case k.Part >= rules.InFlight: // what is used of it ends with the request
		case tokens != nil:
			w.Each, w.unsaid = pl.Policy.UsedCosts(k.Terms, tokens)
			w.Cost = slices.Max(w.Each)
		default:
			w.unsaid = k.Terms.Limits
		}
		words = append(words, w)
		return false
	})
	return r, words, nil
}

// say does with a bucket what is said of a reservation. What was used was used, so only a reservation can be denied.
func (l *Limiter) say(w *reservations.Word) (b table.Booked, err error) {
	b, err = l.buckets.Book(w.Partition, w.ID, w.Group, l.clock.Now(), &w.Request, w.Cost, w.Each...)
	if err == nil && !b.Gone && w.Verb != booking.Ask {
		b.Decision.Allowed = true
	}
	return b, err
}

// tell is say for what is told again until there is room.
func (l *Limiter) tell(w *reservations.Word, done func(reservations.Answer)) {
	switch b, err := l.say(w); {
	case err != nil:
		done(reservations.Lost)
	case !b.Gone && b.Decision.Allowed:
		done(reservations.Taken)
	default:
		done(reservations.Refused)
	}
}

package engine

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/node/internal/engine/record"
	"github.com/drossel-dev/drossel/node/internal/engine/reservations"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
)

// Finalizing an upgrade gives a request another number, and an API key another bucket. An owner that has
// both numbers recognizes a repetition by its alias. This file covers requests whose former booking is
// elsewhere: in the bucket of another spelling, or in another shard in Redis. It also covers requests
// that have to pass a queue first, which knows only one number.

// repeatWindow is how long after finalizing a request may still repeat one from before it. The
// extra minute allows for clock skew.
const repeatWindow = booking.IDWindow + time.Minute

// wasAdmittedBefore reports whether a request was admitted before the upgrade was finalized, in a
// bucket or shard that its legs no longer use. If it was not, the lookup also fences that place: a
// node that has yet to learn of the finalizing cannot admit the request there.
func (s *spellings) wasAdmittedBefore(ctx context.Context, ls legs, id record.Identity) bool {
	if ls[0].req.ID == "" || !s.e.cl.FinalizedWithin(repeatWindow) {
		return false
	}
	if id.Number == s.e.cl.RequestNumber(ls[0].req.ID) { // it was numbered just before finalizing
		return false
	}
	s.respell(ls, false) // it may have been located just before finalizing
	for i := range ls {
		l := &ls[i]
		if l.shadow || l.Plan.Protects || l.Plan.Inline || l.isFormerSlot {
			continue
		}
		former := s.keyAsSent(l)
		number := id.Alias
		other := id.Number
		if l.refund { // its number has not changed
			number, other = id.Number, 0
		} else if l.part == rules.InFlight { // it takes a slot there under its new number
			other = 0
		}
		lo, store := l.ID.Lo, l.Plan.Central
		moved := former.ID != l.ID || store != nil && store.ShardOf(number^lo) != store.ShardOf(id.Number^lo)
		if !moved {
			other = 0
		}
		if (moved || l.hasQueue()) && s.e.Reservations.Knows(ctx, former, number, other) {
			return true
		}
	}
	return false
}

// wasBookedBefore reports whether the key of a leg booked a request before the upgrade was finalized.
func (s *spellings) wasBookedBefore(ctx context.Context, l leg, alias uint64) bool {
	if !s.e.cl.FinalizedWithin(booking.IDWindow) {
		return false
	}
	l.Key = s.keyAsSent(&l)
	return s.e.isBooked(ctx, &l, alias)
}

// keyAsSent returns the key of a leg with the bucket that it has until the upgrade is finalized.
func (s *spellings) keyAsSent(l *leg) rules.Key {
	k := l.Key
	if l.Plan.ByAPIKey {
		text, _ := l.Plan.Policy.AppendKey(nil, &l.req) // it was located before
		k.ID = s.e.cl.BucketID(text)
		k.Partition = s.e.cl.PartitionOf(k.ID)
	}
	return k
}

// bareID returns the bucket that a leg with an API key has once the upgrade is finalized.
func (s *spellings) bareID(l *leg) bucket.ID {
	text, _ := l.Plan.Policy.AppendKeyWithScheme(nil, &l.req, "")
	return s.e.cl.BucketID(text)
}

// respell points the legs at the buckets of the API key as the request spells it, if asSent is set,
// and otherwise at those of the bare key. A leg that has its turn in a queue keeps its bucket.
func (s *spellings) respell(ls legs, asSent bool) {
	for i := range ls {
		switch l := &ls[i]; {
		case !l.Plan.ByAPIKey || l.turn != 0:
		case l.isFormerSlot:
			if asSent {
				s.e.leaveOut(l)
			}
		case asSent:
			l.Key = s.keyAsSent(l)
			l.isRespelled = l.ID != s.bareID(l)
		default:
			l.ID = s.bareID(l)
			l.Partition = s.e.cl.PartitionOf(l.ID)
		}
	}
}

// describeRespelled updates the decisions of an admitted retry to describe the buckets that now
// hold the usage.
func (s *spellings) describeRespelled(ctx context.Context, ls legs) {
	for i := range ls {
		l := &ls[i]
		if !l.isRespelled || l.part != rules.Enforced || l.unlimited {
			continue
		}
		k := key{Key: rules.Key{Plan: l.Plan, ID: s.bareID(l), Cost: l.Cost, Each: l.Each}, look: true, shadow: true}
		k.Partition = s.e.cl.PartitionOf(k.ID)
		k.until, _ = s.e.cl.Until(ctx)
		if d, err := s.e.askStandalone(ctx, &k); err == nil && !d.Degraded {
			d.Allowed = true
			d.Never = false
			d.RetryAfter = 0
			l.d = d
		}
	}
}

// withFormerSlots adds a leg for the slots under "Bearer KEY". Slots cannot move, because their
// reservations name their bucket. So while requests from before finalizing may run, new ones need a
// slot in both buckets.
func (s *spellings) withFormerSlots(ls legs) legs {
	cl := s.e.cl
	if !cl.FinalizedWithin(reservations.MaxLife) {
		return ls
	}
	for i := range len(ls) {
		if l := &ls[i]; l.part == rules.InFlight && !l.Plan.Protects {
			if id, ok := apikeys.FormerID(cl, l.Plan.Policy, &l.req); ok {
				former := *l
				former.ID = id
				former.Partition = cl.PartitionOf(id)
				former.isFormerSlot = true
				ls = append(ls, former)
			}
		}
	}
	return ls
}

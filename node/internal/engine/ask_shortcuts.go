package engine

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/cluster/peers"
	"github.com/drossel-dev/drossel/node/internal/engine/local/allowance"
	"github.com/drossel-dev/drossel/node/internal/engine/local/denycache"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// Shortcuts decides keys of other nodes without a message, where no lease does: it admits from an
// allowance, and repeats the denials of a flood.
type Shortcuts struct {
	Allowances *allowance.Holder
	Denials    denycache.Cache

	cl *cluster.Cluster
}

// mayUseAllowance reports whether an allowance can pay for the operation.
func (k *key) mayUseAllowance() bool {
	return k.wantsLease && k.Plan.Floors != nil && k.booking == nil && len(k.Each) == 0 && !k.shadow
}

func (k *key) allowanceTerms() allowance.Terms {
	return allowance.Terms{Group: k.Plan.Group, Floors: k.Plan.Floors, MayStand: k.Plan.MayStand, Name: k.Plan.NameHash}
}

// mayRepeatDenial reports whether an earlier denial can answer the operation. A request with an ID may
// have been admitted before, which only the owner knows.
func (k *key) mayRepeatDenial() bool {
	isEnforcedRequest := k.asksAdmission() && !k.shadow && k.waiver == nil
	// A booking that a lease may pay for is a new reservation without a request ID, so it can be
	// denied here like a plain take. The owner must see all other bookings.
	onlyOwnerKnows := k.booking != nil && !k.leaseMayPay
	return k.Plan.RepeatsDenials && isEnforcedRequest && !onlyOwnerKnows
}

// ask decides a key by a cached denial or an allowance, if it can. Without a connection to the
// owner, owner is nil and only denials are repeated.
func (s *Shortcuts) ask(k *key, owner *peers.Peer, now bucket.Instant, d *policy.Decision) {
	// A deny lease is better where there is one, because the owner takes turns among the nodes.
	getsDenyLease := k.wantsLease && k.hold == nil && len(k.Each) == 0
	if k.mayRepeatDenial() && !getsDenyLease {
		if a, limit, ok := s.Denials.Repeat(k.ID, k.Plan.Group, k.Cost, k.Each, now); ok {
			k.decide(d, a, limit, policy.DenyLease, rules.ByDenyLease, s.cl.Name)
			return
		}
	}
	if owner == nil || !k.mayUseAllowance() {
		return
	}
	a, limit, held := s.Allowances.Take(owner.Member.ID, k.Partition, k.ID, k.allowanceTerms(), k.Cost, now)
	if !a.Allowed {
		return
	}
	if h := k.hold; h != nil {
		h.place = heldInAllowance
		h.allowance = held
		h.peer = owner
		h.taken = now
		h.expires = min(held.Until, now+bucket.Instant(h.life))
	} else {
		held.End(true) // a plain take is committed at once
	}
	// An allowance covers only tokens that are used before a quota's first notify threshold, so
	// this check cannot have reached one.
	k.unwatched = true
	k.decide(d, a, limit, policy.Lease, rules.ByLease, s.cl.Name)
}

// learn caches the denial of another node, or asks for an allowance after its admission, unless it
// has offered a lease.
func (s *Shortcuts) learn(k *key, owner string, a *protocol.Answer) {
	switch limit := int(a.Which); {
	case k.pause != 0:
		s.Denials.Forget(k.ID)
	case !a.Decision.Allowed:
		s.learnDenial(k, a.Decision, limit)
	case k.mayUseAllowance() && !a.Offer:
		s.Allowances.Want(owner, k.ID, k.allowanceTerms(), k.Cost, limit, a.Decision.Remaining)
	}
}

func (s *Shortcuts) learnDenial(k *key, a bucket.Decision, limit int) {
	if k.mayRepeatDenial() && !k.settled {
		s.Denials.Learn(denycache.Denial{
			ID: k.ID, Group: k.Plan.Group, Decision: a, Which: limit, Cost: k.CostOf(limit),
			Asked: k.at, Answered: s.cl.Now(),
		})
	}
}

// startFlooded calls start for the legs whose keys are being flooded. If one of them is denied at once,
// so is the request, and the other legs do not ask their owners.
func (s *Shortcuts) startFlooded(a *attempt, now bucket.Instant, start func(*leg)) {
	if a.isGroup { // each of its requests needs the answers of its own legs
		return
	}
	denied := false
	for i := range a.legs {
		if l := &a.legs[i]; l.isUnasked() && s.Denials.IsFlooded(l.ID, now) && l.mayRepeatDenial() {
			start(l)
			l.started = true
			isDenied := l.done() && !l.d.Allowed && !l.d.Degraded // by a limit, and not by a fallback
			denied = denied || isDenied
		}
	}
	if !denied {
		return
	}
	for i := range a.legs {
		l := &a.legs[i]
		isOptional := !l.conditional && (l.Plan.RepeatsDenials || l.part == rules.InFlight)
		// Skipping a leg saves a message only if another node owns it. A charge is due even so.
		if l.isUnasked() && isOptional && !l.isCharge() && !s.cl.View().Owns(l.Partition) {
			l.hold = nil
			l.booking = nil
			l.started = true
			l.state = keyDecided
			l.unwatched = true
			l.admitUnchecked()
		}
	}
}

// isUnasked reports whether the current attempt has yet to start a leg.
func (l *leg) isUnasked() bool { return !l.unlimited && !l.started && l.err == nil }

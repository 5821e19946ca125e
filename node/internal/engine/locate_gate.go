package engine

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/booking"
)

// A gate makes the two checks that can deny a request regardless of its limits: whether one of its keys
// is banned, and whether its client has sent too many invalid API keys.
//
// The answer is nearly always no. So the limits are asked at the same time, and stage 6 commits only
// if the gate is open. A request waits for the gate first if this node expects it to be closed, or
// if its effect could not be undone exactly.
//
// Where it can, a request does not look at its bans at all, but asks its keys conditionally: an owner
// declines if the key is banned. Only then does the request start again, with a look.
type gate struct {
	bans *banGate
	look banLook

	beside  bool // the legs are being asked while the gate's answers are outstanding
	awaited bool // passesGate has collected the answers
	guessed bool // the limit on invalid API keys denies the request
	err     error
}

// passesGate waits for all answers, and reports whether the gate is open.
func (a *attempt) passesGate(ctx context.Context) bool {
	g := &a.gate
	if !g.awaited {
		g.awaited = true
		g.err = g.bans.finishLook(ctx, a.legs, &g.look)
		for _, p := range a.pending {
			g.guessed = p.Denies(ctx) || g.guessed
		}
	}
	return g.err == nil && !g.guessed && !a.legs.any((*leg).isBanned)
}

// mayCommit is passesGate for stage 6. Unless the legs are asked concurrently with the gate, they have
// passed it already.
func (a *attempt) mayCommit(ctx context.Context) bool {
	return !a.legs.any((*leg).isDeclined) && (!a.gate.beside || a.passesGate(ctx))
}

// canBeUndone reports whether an attempt that is not committed leaves no trace. Redis, a charge and a
// settled check consume at once, and a place in a queue delays others.
func (ls legs) canBeUndone(terms *bookingTerms) bool {
	return terms.op.State != booking.Settled && !ls.any(func(l *leg) bool {
		appliesAtOnce := l.op == opRefund || l.isCharge() && terms.op.Life == 0 // a reservation has a life
		return l.Plan.IsStrict() || l.hasQueue() || appliesAtOnce
	})
}

// decide calls ask, which is stages 4 to 6, unless the attempt's gate is closed. It counts the request,
// and starts bans. est is nil for a check.
func (g *banGate) decide(
	ctx context.Context, a *attempt, terms *bookingTerms, est *estimate, ask func() (outcome, error),
) (out outcome, err error) {
	ls := a.legs
	ls.deferCounting()
	if g.e.Rules.AnyOff() {
		ls.waiveCharges(est)
	}
	wasDeclined := ls.any((*leg).isDeclined)
	if wasDeclined {
		ls.dropConditions()
		ls.forgetAnswers()
	}
	asked := false
	if pending := a.hasPending(); pending || ls.any((*leg).mayBeBanned) {
		if !wasDeclined {
			g.skipLook(ls, terms)
		}
		a.gate = gate{bans: g, look: g.startLook(ctx, ls)}
		gt := &a.gate
		savesRoundTrip := gt.look.pending || pending
		if savesRoundTrip && !gt.look.expected && ls.canBeUndone(terms) {
			out, err = a.askBesideGate(ctx, ask)
			// Behind a closed gate nothing was committed, so the answers do not count.
			asked = a.passesGate(ctx)
		}
		if !a.passesGate(ctx) {
			if gt.guessed || gt.err != nil {
				return outcome{guessed: gt.guessed}, gt.err
			}
			if denied, err := g.enforce(ctx, ls, terms, est); denied || err != nil {
				if denied {
					ls.count(false)
				}
				return outcome{}, err
			}
		}
	}
	if !asked {
		out, err = ask()
	}
	if err == nil && ls.any((*leg).isDeclined) {
		return g.decide(ctx, a, terms, est, ask)
	}
	if err == nil {
		g.learnUnbanned(ls, a.gate.look.asked)
		g.impose(ctx, ls)
		ls.count(out.admitted)
	}
	return out, err
}

// askBesideGate calls ask while the gate's answers are on their way. If the gate is closed, nothing is
// committed, and the legs are ready to be asked again.
func (a *attempt) askBesideGate(ctx context.Context, ask func() (outcome, error)) (outcome, error) {
	a.gate.beside = true
	out, err := ask()
	a.gate.beside = false
	if !a.passesGate(ctx) {
		a.legs.forgetAnswers()
	}
	return out, err
}

// forgetAnswers prepares the legs of an attempt that was not committed to be asked again.
func (ls legs) forgetAnswers() {
	for i := range ls {
		l := &ls[i]
		l.hold, l.booking = nil, nil
		l.err = nil
	}
}

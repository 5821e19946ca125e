package engine

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/booking"
)

// A gate holds the questions that can deny a request whatever its limits say: whether one of its keys
// is banned, and whether its client has sent too many invalid API keys.
//
// The answer is nearly always no. So the limits are asked at the same time, and stage 6 commits only
// if the gate is open. A request waits for the gate first if this node expects it to be closed, or
// if its effect could not be undone exactly.
type gate struct {
	bans *banGate
	legs legs
	look banLook

	awaited bool
	guessed bool // the limit on invalid API keys denies the request
	err     error
}

// isOpen waits for all answers. A nil gate is open.
func (g *gate) isOpen(ctx context.Context) bool {
	if g == nil {
		return true
	}
	if !g.awaited {
		g.awaited = true
		g.err = g.bans.finishLook(ctx, g.legs, &g.look)
		for i := range g.legs {
			g.guessed = g.legs[i].guess.denies(ctx) || g.guessed
		}
	}
	return g.err == nil && !g.guessed && !g.legs.any((*leg).isBanned)
}

func (l *leg) hasGuess() bool { return l.guess != nil }

func (ls legs) needGate() bool {
	return ls.any(func(l *leg) bool { return l.mayBeBanned() || l.hasGuess() })
}

// canBeUndone reports whether an attempt that is not committed leaves no trace. Redis, a charge and a
// settled check consume at once, and a place in a queue delays others.
func (ls legs) canBeUndone(terms *bookingTerms) bool {
	return terms.op.State != booking.Settled && !ls.any(func(l *leg) bool {
		return l.Plan.IsStrict() || l.hasQueue() || l.op == opRefund || l.isCharge() && terms.op.Life == 0
	})
}

// decide runs attempt, which is stages 4 to 6, unless the request's gate is closed. It counts the
// request, and starts bans. est is nil for a check.
func (g *banGate) decide(
	ctx context.Context, ls legs, terms *bookingTerms, est *estimate, attempt func() (outcome, error),
) (out outcome, err error) {
	attempted := false
	if ls.needGate() {
		gt := &gate{bans: g, legs: ls, look: g.startLook(ctx, ls)}
		if (gt.look.pending || ls.any((*leg).hasGuess)) && !gt.look.expected && ls.canBeUndone(terms) {
			out, err = gt.runBeside(ctx, attempt)
			attempted = gt.isOpen(ctx)
		}
		if !gt.isOpen(ctx) {
			if gt.guessed || gt.err != nil {
				return outcome{guessed: gt.guessed}, gt.err
			}
			if denied, err := g.enforce(ctx, ls, terms, est); denied || err != nil {
				return outcome{}, err
			}
		}
	}
	if !attempted {
		out, err = attempt()
	}
	if err == nil {
		g.impose(ctx, ls)
		ls.count(out.admitted)
	}
	return out, err
}

// runBeside makes an attempt while the gate's answers are on their way. If the gate is closed, the
// attempt is undone, and the legs are ready for another.
func (g *gate) runBeside(ctx context.Context, attempt func() (outcome, error)) (outcome, error) {
	g.legs[0].gate = g
	out, err := attempt()
	open := g.isOpen(ctx)
	g.legs[0].gate = nil
	for i := range g.legs {
		if l := &g.legs[i]; !open {
			l.hold, l.booking = nil, nil
			l.err = nil
		}
	}
	return out, err
}

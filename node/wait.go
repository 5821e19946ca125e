package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport"
)

// Wait is Check for a request that would rather wait than be denied. It waits for its turn for as long as max_wait of its policy, Request.MaxWait if
// that is set, and ctx allow, and then for a pacer. If its turn would come later than that, it is denied at once.
//
// A request whose ctx ends leaves the queue, and costs nothing; only the place at a pacer stays taken. Safe for concurrent use.
func (n *Node) Wait(ctx context.Context, req policy.Request) (policy.Decision, error) {
	req.MaxWait = cmp.Or(req.MaxWait, policy.AnyWait)
	d, err := n.Check(ctx, req)
	if err != nil || d.Wait() == 0 || !req.IsTake() {
		return d, err
	}
	if err := n.sleep(ctx, d.Wait()); err != nil {
		return policy.Decision{}, err
	}
	d.Waited, d.RetryAfter = d.Waited+d.RetryAfter, 0
	return d, nil
}

func (n *Node) sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-n.ending:
	}
	return n.accepts(ctx)
}

// waiting is a request of which some keys have queues.
//
// It stands in one queue after the other, and keeps the turns that it has got. Then it asks all its keys as any request does. The order is the same
// for all requests, so no two wait for each other: keys of more parts before those of fewer, and backends last.
type waiting struct {
	node     *Node
	legs     multiCheck
	stands   []stand
	since    time.Duration
	queued   bool // it has had to wait
	tooLarge bool // it costs more than one of its keys ever admits
}

// hasQueue says whether the leg takes its cost in turns.
func (l *leg) hasQueue() bool { return l.plan.Queues && !l.request.checkOnly && !l.request.refund }

func (legs multiCheck) haveQueue() bool {
	for i := range legs {
		if legs[i].hasQueue() {
			return true
		}
	}
	return false
}

// haveCharge says whether a check brings the cost of a past request. No queue may keep that from being booked.
func (legs multiCheck) haveCharge() bool {
	for i := range legs {
		if legs[i].request.isCharge() && !legs[i].shadow {
			return true
		}
	}
	return false
}

// reservedFor is what queues need to know of a reservation. A check has no life, and a number only if it has an ID.
type reservedFor struct {
	number uint64
	life   time.Duration
}

// inTurn calls ask, which asks all legs and counts nothing, when the request has its turn at all of them.
func (n *Node) inTurn(ctx context.Context, legs multiCheck, r reservedFor, ask func() (outcome, error)) (came outcome, err error) {
	if !legs.haveQueue() || r.life == 0 && legs.haveCharge() {
		return ask()
	}
	w := waiting{node: n, legs: legs, since: n.elapsed()}
	w.plan(ctx, r)
	for attempt, again := 0, true; again && err == nil; attempt++ {
		var refused *leg
		refused, err = w.takeTurns(ctx)
		delay := n.elapsed() - w.since
		if came, again = (outcome{}), false; refused != nil {
			w.refuse(refused)
		} else if err == nil {
			came, err = ask()
			again = !came.admitted && err == nil && !w.tooLarge
		}
		w.endTurns(came.admitted)
		if came.delay = delay; again {
			again, err = w.pause(ctx, attempt)
		}
	}
	if w.queued {
		w.countWait(came.delay)
	}
	return came, err
}

// backendWait is how long a request without a deadline waits for a protected backend if no policy says.
const backendWait = 100 * time.Millisecond

// plan finds the queues of the request, and how long it may wait in each. All these times count from its beginning.
func (w *waiting) plan(ctx context.Context, r reservedFor) {
	most, forBackend := policy.AnyWait, backendWait
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		most, forBackend = min(most, left-min(2*w.node.cfg.Deadline+callerMargin, left/2)), left/10
	}
	var longest time.Duration
	for i := range w.legs {
		if l := &w.legs[i]; l.hasQueue() {
			w.stands = append(w.stands, stand{leg: l, reservedFor: r})
			longest = max(longest, l.plan.Policy.MaxWait)
		}
	}
	slices.SortFunc(w.stands, func(a, b stand) int {
		if a.plan.Protects != b.plan.Protects {
			return cmp.Compare(a.kind(), b.kind())
		}
		return cmp.Or(len(b.plan.Policy.Key)-len(a.plan.Policy.Key), cmp.Compare(a.kind(), b.kind()), cmp.Compare(a.request.id.Hi, b.request.id.Hi))
	})
	var later time.Duration
	for i := len(w.stands) - 1; i >= 0; i-- {
		s := &w.stands[i]
		patience := s.plan.Policy.MaxWait
		if s.plan.Protects && !s.shadow {
			patience = cmp.Or(patience, longest, forBackend)
		} else if s.shadow {
			patience = 0
		}
		patience = max(min(patience, s.req.MaxWait, most), 0)
		s.until, s.later, later = w.since+patience, later, max(later, patience)
	}
}

// takeTurns returns the leg whose queue has refused the request, or nil.
func (w *waiting) takeTurns(ctx context.Context) (refused *leg, err error) {
	for i := range w.stands {
		s := &w.stands[i]
		if i > 0 && w.stands[i-1].request.id == s.request.id { // that turn is for both
			continue
		}
		ok, err := s.take(ctx, w)
		if err != nil {
			return nil, err
		}
		if !ok {
			s.plan.Counts.Add(s.request.part, false, s.request.by)
			s.plan.Counts.Queue.Refuse(s.d.Refusal)
			return s.leg, nil
		}
	}
	return w.stoppedByBreaker(), w.node.accepts(ctx)
}

// stoppedByBreaker returns a leg whose breaker was opened while the request waited, or nil.
func (w *waiting) stoppedByBreaker() *leg {
	for i := 0; w.queued && i < len(w.legs); i++ {
		if l, set := &w.legs[i], w.node.rules.Load(); set.IsOpen(l.plan.Name) {
			set.DenyByBreaker(l.plan.Name, &l.d)
			l.d.Node, l.shadow = w.node.name, false
			return l
		}
	}
	return nil
}

// refuse makes the answer of one leg that of all, none of which is asked.
func (w *waiting) refuse(by *leg) {
	for i := range w.legs {
		l := &w.legs[i]
		if l.request.hold, l.request.booking, l.err = nil, nil, nil; l != by {
			l.d = policy.Decision{Allowed: true, DecidedBy: policy.Owner, Policy: l.plan.Name, Node: w.node.name}
		}
	}
}

// endTurns gives back all turns, but for those at backends if the request goes there.
func (w *waiting) endTurns(admitted bool) {
	n, how := w.node, transport.TicketLeaves
	if admitted {
		how = transport.TicketDone
	}
	for i := range w.stands {
		s := &w.stands[i]
		if s.turn != 0 && !(admitted && s.plan.Protects) {
			n.tickets.End(s.request.id, s.turn, how)
			s.turn = 0
		}
		if s.d.LimitName != "" {
			n.tickets.SetCalm(s.request.id, n.elapsed(), s.hasPlenty())
		}
	}
}

// pause says whether a request that was denied stands in line again. It was overtaken, or had taken its key for calm, or there is no owner and its
// failure rule has denied it. The pause keeps it from spinning whatever the reason is.
func (w *waiting) pause(ctx context.Context, attempt int) (again bool, err error) {
	pause := time.Millisecond<<min(attempt, 7) - time.Millisecond
	for i := range w.legs {
		l := &w.legs[i]
		if l.shadow || l.d.Allowed {
			continue
		}
		at := slices.IndexFunc(w.stands, func(s stand) bool { return s.leg == l })
		if at < 0 || l.d.Never || l.request.isOver {
			return false, nil
		}
		if w.stands[at].unanswered {
			pause = max(pause, l.d.RetryAfter)
		}
		if again = pause < w.stands[at].until-w.node.elapsed(); !again {
			return false, nil
		}
	}
	if !again || pause == 0 {
		return again, nil
	}
	w.queued = true
	return true, w.node.sleep(ctx, pause)
}

func (w *waiting) countWait(waited time.Duration) {
	for i := range w.legs {
		w.legs[i].d.Waited = waited
	}
	for _, s := range w.stands {
		if s.waited > 0 {
			s.plan.Counts.Queue.Wait(s.waited)
		}
	}
}

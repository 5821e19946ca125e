package node

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/peers"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/transport"
)

// A check of several keys takes its cost from all of them or from none. The cost is held at each key, wherever that is decided, at the same time.
// If all keys admit, the holds are committed, else they are put back. A hold that is never ended is spent when its time is over. So nothing is
// admitted twice, and a crash loses only the cost of the checks under way.

// multiCheck is one check of several keys, under way.
type multiCheck []leg

// leg is the part of a check that is about one key. The answer of a leg in shadow mode is reported, and decides nothing.
type leg struct {
	plan      *rules.Plan
	part      rules.Part     // which limits of its policy the plan has
	req       policy.Request // with its own key
	shadow    bool
	onlyRedis bool // only Redis decides the request that it belongs to, of several that are decided together
	request   request
	held      *heldByLease // what a lease pays of a reservation, or nil
	turn      uint64       // the number of its ticket while it has its turn in a queue, or 0
	usedTurn  uint64
	link      *peers.Peer
	call      *peers.Call // nil if none was sent
	done      bool
	d         policy.Decision
	err       error
}

const (
	// holdLife is how much longer a cost is held than the check may take, because the node that coordinates the check may be late.
	holdLife = 250 * time.Millisecond
	// holdAttempts is how often a check is tried if a hold has ended before all others were there, as at the edge of a window.
	holdAttempts = 2
)

// check decides by all legs, and makes one decision of their answers.
func (legs multiCheck) check(ctx context.Context, n *Node, d *policy.Decision) error {
	came, err := legs.decide(ctx, n)
	if err == nil {
		legs.describe(came, d)
		legs.observe(n, came, d)
	}
	return err
}

// isSimple says that there is one leg, which needs neither a hold nor a turn.
func (legs multiCheck) isSimple() bool {
	return len(legs) == 1 && !legs[0].shadow && !legs[0].hasQueue()
}

// decide decides by all legs, and counts the outcome.
func (legs multiCheck) decide(ctx context.Context, n *Node) (came outcome, err error) {
	came, err = n.inTurn(ctx, legs, reservedFor{}, func() (outcome, error) { return legs.holdAll(ctx, n) })
	legs.count(came.admitted, err)
	return came, err
}

// holdAll asks all legs until their holds are valid at the same time.
func (legs multiCheck) holdAll(ctx context.Context, n *Node) (came outcome, err error) {
	until, inTime := legs.until(ctx, n)
	if !n.overrides.IsEmpty() {
		for i := range legs {
			if err := legs[i].applyKnownOverride(n); err != nil {
				return came, err
			}
		}
	}
	for attempt := 1; ; attempt++ {
		n.askLegs(ctx, legs, until, inTime)
		came, done, err := legs.finish(n, attempt == holdAttempts || n.elapsed() >= until)
		if done || err != nil {
			return came, err
		}
	}
}

// until returns the time by which a check has to be decided. Owners are asked first, and get no more time than they have for other checks.
func (legs multiCheck) until(ctx context.Context, n *Node) (at time.Duration, ok bool) {
	at, ok = n.until(ctx)
	for i := range legs {
		if legs[i].plan.IsStrict() {
			later, _ := n.untilStrict(ctx)
			return max(at, later), ok
		}
	}
	return at, ok
}

// holdFor returns how long the cost of a leg is held by a check that has to end in so much time.
func (n *Node) holdFor(pl *rules.Plan, left time.Duration) time.Duration {
	life := max(left, 0) + holdLife
	if pl.IsStrict() { // it is taken last, and as long as it may come back the bucket does not fill
		life = max(left, min(life, n.cfg.Deadline+holdLife))
	}
	return min(life, lease.TTL)
}

// askLegs gets an answer for every leg. Other nodes are asked at the same time.
func (n *Node) askLegs(ctx context.Context, legs multiCheck, last time.Duration, inTime bool) {
	until := min(last, n.elapsed()+n.cfg.Deadline) // for owners
	id := lease.HoldID{Node: n.process, Number: n.holds.Add(1)}
	v := n.view.Load()
	for i := range legs { // first those that take a while
		l := &legs[i]
		if l.request.unlimited {
			l.call = nil // the call of an earlier attempt may have been reused by another check
			continue
		}
		l.d, l.err, l.link, l.call, l.done = policy.Decision{}, nil, nil, nil, false
		if l.onlyRedis { // an earlier attempt may only have looked
			l.request.checkOnly = l.req.CheckOnly
		}
		if l.request.withoutRedis { // it was asked for some of the limits only
			l.request.withoutRedis = false
			if l.err = l.request.price(l.plan, &l.req); l.err != nil {
				continue
			}
		}
		if !l.request.checkOnly && !l.request.refund && !l.request.isCharge() {
			l.request.hold = &hold{id: legs.holdID(n, id, i), life: n.holdFor(l.plan, last-n.elapsed()), costs: l.plan.AllCosts(l.request.cost, l.request.each)}
		}
		if owner := v.owner(l.request.part); owner != v.self && !l.plan.IsStrict() {
			if l.done = n.decideByLease(l.plan, v.link(owner), &l.request, n.clock.Now(), &l.d); l.done {
				continue
			}
			if l.link = v.link(owner); l.link != nil && inTime {
				l.call = n.send(l.plan, &l.request, l.link, until)
			}
		}
	}
	for i := range legs {
		if l := &legs[i]; !l.done && !l.plan.IsStrict() && v.owner(l.request.part) == v.self {
			l.done = n.decideHere(l.plan, &l.request, n.clock.Now(), &l.d)
		}
	}
	for i := range legs {
		if l := &legs[i]; l.call != nil && !l.shadow {
			l.done, l.err = n.receive(ctx, l.plan, &l.request, &l.req, l.link, l.call, &l.d)
		}
	}
	legs.finishShadows(ctx, n)
	for i := range legs {
		if l := &legs[i]; l.request.overridden {
			l.applyOverride(n)
		}
	}
	var seeking sync.WaitGroup // seldom
	for i := range legs {
		if l := &legs[i]; !l.done && l.err == nil && !l.plan.IsStrict() {
			seeking.Go(func() {
				if inTime {
					l.err = n.askOwner(ctx, l.plan, &l.request, &l.req, until, &l.d)
					l.follow()
				} else {
					n.fallback(l.plan, n.view.Load(), &l.request, &l.d)
				}
			})
		}
	}
	seeking.Wait()
	legs.askRedis(ctx, n, min(last, n.elapsed()+n.cfg.StrictDeadline), inTime)
}

// holdID returns the ID for the hold of leg i. Holds of one bucket have different IDs.
func (legs multiCheck) holdID(n *Node, id lease.HoldID, i int) lease.HoldID {
	if turn := legs[i].useTurn(); turn != 0 {
		return lease.HoldID{Node: id.Node, Number: turn}
	}
	for j := range legs[:i] {
		if legs[j].request.id == legs[i].request.id {
			id.Number = n.holds.Add(1)
			break
		}
	}
	return id
}

// askRedis gets an answer for the legs that Redis decides, at the same time. If another leg has denied, Redis takes nothing. It is then asked only
// about requests that no other leg can answer for.
func (legs multiCheck) askRedis(ctx context.Context, n *Node, until time.Duration, inTime bool) {
	denied := false
	for i := range legs {
		l := &legs[i]
		denied = denied || !l.plan.IsStrict() && !l.shadow && (l.err != nil || !l.d.Allowed)
	}
	var asking sync.WaitGroup
	for i := range legs {
		switch l := &legs[i]; {
		case !l.plan.IsStrict():
		case denied && !(l.onlyRedis && !l.shadow): // not asked, and made an answer that does not speak for the check
			l.done, l.request.hold, l.d = true, nil, policy.Decision{Allowed: true, Remaining: bucket.MaxTokens}
		case l.shadow:
			asking.Go(func() { l.askShadowOfRedis(ctx, n, until) })
		default:
			if denied {
				l.request.hold, l.request.checkOnly = nil, true
			}
			asking.Go(func() {
				if l.done = true; !n.decideByCache(l.plan, &l.request, &l.d) {
					l.err = n.askRedisOrFallBack(ctx, l.plan, &l.request, &l.req, until, inTime, &l.d)
				}
			})
		}
	}
	asking.Wait()
}

// askShadowOfRedis asks Redis for a leg in shadow mode, and waits only briefly.
func (l *leg) askShadowOfRedis(ctx context.Context, n *Node, until time.Duration) {
	lost, err := n.askRedis(ctx, l.plan, &l.request, min(until, n.elapsed()+shadowPatience), &l.d)
	n.central.Drop(lost)
	if l.done, l.err = lost == nil && err == nil, err; lost != nil {
		l.err = errUnseen
	}
}

// applyKnownOverride uses the limits that the key is known to have of its own.
func (l *leg) applyKnownOverride(n *Node) error {
	if l.request.plan != nil || l.request.unlimited { // it has them from an earlier attempt
		return nil
	}
	_, err := n.knownPlan(l.plan, &l.req, &l.request, &l.d)
	l.follow()
	return err
}

// applyOverride uses the limits that the owner of the key has reported.
func (l *leg) applyOverride(n *Node) {
	var by *rules.Plan
	by, l.err = n.overriddenPlan(l.plan, &l.req, &l.request, &l.d)
	l.done = by == nil
	l.follow()
}

// follow takes over the plan that the request was asked with last. If nothing limits the key, the leg does not deny, and speaks for the check only
// if no other leg can.
func (l *leg) follow() {
	switch {
	case l.request.unlimited:
		l.done, l.d.Remaining = true, bucket.MaxTokens
	case l.request.plan != nil:
		l.plan = l.request.plan
	}
}

// errUnseen is the error of a leg in shadow mode that was not answered in time.
var errUnseen = errors.New("a limit in shadow mode was not asked in time")

// finishShadows waits for the answers of legs in shadow mode, but not longer than answers usually take: a limit that is only tried out delays no
// check.
func (legs multiCheck) finishShadows(ctx context.Context, n *Node) {
	for i := range legs {
		l := &legs[i]
		if !l.shadow || l.done || l.plan.IsStrict() {
			continue
		}
		if l.call != nil {
			waiting, cancel := context.WithTimeout(ctx, max(0, l.call.Begun+max(shadowPatience, shadowTrips*l.link.Latency())-n.elapsed()))
			l.done, l.err = n.receive(waiting, l.plan, &l.request, &l.req, l.link, l.call, &l.d)
			cancel()
		}
		if !l.done {
			l.err = errUnseen
		}
	}
}

// A leg in shadow mode is waited for as long as shadowTrips round trips take, but at least for shadowPatience: the latency of a peer is only
// learnt from answers that were waited for.
const (
	shadowTrips    = 2
	shadowPatience = 5 * time.Millisecond
)

// finish ends all holds of a check. done is false if a hold had ended too early, so that the check should be tried again.
func (legs multiCheck) finish(n *Node, last bool) (came outcome, done bool, err error) {
	now := n.clock.Now()
	admit, stand := true, true
	for i := range legs {
		l := &legs[i]
		if l.shadow {
			continue
		}
		err = cmp.Or(err, l.err)
		admit = admit && l.d.Allowed && l.err == nil
		stand = stand && (l.request.hold == nil || l.request.hold.stands(now))
	}
	commit := legs.endHolds(n, now, admit && stand)
	if admit && !commit && !last {
		return came, false, err
	}
	return outcome{admitted: admit && commit, late: admit && !commit}, true, err
}

// outcome is the result of a check of several keys.
type outcome struct {
	admitted bool
	late     bool          // all keys have admitted, but never all at the same time
	delay    time.Duration // how long it took until they were asked, because of queues
}

// describe makes one decision of the answers of legs: all legs of a check, or those of one of several requests.
func (legs multiCheck) describe(came outcome, d *policy.Decision) {
	var room [8]rules.Answer
	rules.Describe(legs.answers(room[:0]), came.late, d)
}

// answers appends what the legs say to into.
func (legs multiCheck) answers(into []rules.Answer) []rules.Answer {
	for i := range legs {
		l := &legs[i]
		into = append(into, rules.Answer{
			Plan: l.plan, Shadow: l.shadow, Unlimited: l.request.unlimited, CheckOnly: l.request.checkOnly, Cost: l.request.cost, Each: l.request.each,
			Decision: &l.d, Err: l.err,
		})
	}
	return into
}

// count counts the outcome of a check.
func (legs multiCheck) count(admitted bool, err error) {
	for i := range legs {
		l := &legs[i]
		by := l.request.by
		if l.request.hold != nil {
			by = l.request.hold.by
		}
		switch {
		case l.request.hold == nil && l.request.booking == nil || err != nil:
		case l.shadow:
			if l.err == nil { // as the answer says, whatever other limits decide
				l.plan.Counts.Add(l.request.part, l.d.Allowed, rules.ByShadow)
			}
		case i == 0 || admitted || !l.d.Allowed:
			l.plan.Counts.Add(l.request.part, admitted, by)
		}
	}
}

// endHolds commits all holds, or puts them back, and returns which it did. Holds in leases come first, because a lease may have ended.
func (legs multiCheck) endHolds(n *Node, now bucket.Instant, commit bool) bool {
	for _, leased := range []bool{true, false} {
		for i := range legs {
			l := &legs[i]
			if h := l.request.hold; h != nil && !l.shadow && (h.at == heldInLease) == leased && !n.endHold(l.plan, &l.request, now, commit) {
				commit = false // tokens of other leases may be spent already, for nothing
			}
		}
	}
	for i := range legs {
		if l := &legs[i]; l.shadow && l.request.hold != nil {
			n.endHold(l.plan, &l.request, now, commit && l.request.hold.stands(now))
		}
	}
	return commit
}

// forget puts back what an owner may hold for a request that it has not answered in time. The next node is asked for a hold with another ID,
// because this one may be put back after that.
func (n *Node) forget(q *request, l *peers.Peer) {
	if q.hold != nil {
		l.EndHold(transport.HoldEnd{ID: q.id, Hold: q.hold.id})
		q.hold.id.Number = n.holds.Add(1)
	}
}

package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/cluster/peers"
	"github.com/drossel-dev/drossel/node/internal/engine/fallback/reversals"
	"github.com/drossel-dev/drossel/node/internal/engine/local/allowance"
	"github.com/drossel-dev/drossel/node/internal/engine/local/leasecache"
	"github.com/drossel-dev/drossel/node/internal/engine/strictstore"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// Stage 6 for checks is a two-phase commit. The cost is held at all keys concurrently, wherever each is
// decided. If all admit, the holds are committed; otherwise they are released. A hold that is never ended
// counts as spent when it expires. So nothing is admitted twice, and a crash loses only the cost of the
// checks in flight. If all keys but one hold their cost before that one is asked, its answer decides the
// check, so it takes the cost at once.

const (
	// holdSlack is how long a hold outlasts the check's deadline, because the coordinating node may
	// be late.
	holdSlack = 250 * time.Millisecond
	// holdAttempts is how often a check is tried if a hold expires before the last one is obtained, as
	// happens at the end of a window.
	holdAttempts = 2
	// Held tokens do not refill, so a commit waits for the next frame only while its key has room for
	// ampleChecks more such checks.
	ampleChecks = 64

	// A leg in shadow mode is awaited for shadowTrips round trips, but at least for shadowTimeout,
	// because a peer's latency is learned only from answers that were awaited.
	shadowTrips   = 2
	shadowTimeout = 5 * time.Millisecond
)

var errShadowLate = errors.New("a limit in shadow mode was not asked in time")

// A hold is a cost that is set aside until the other keys of the check have answered.
type hold struct {
	id    lease.HoldID
	life  time.Duration
	costs []int64 // of each limit

	place     holdPlace
	ample     bool              // the key has room for ampleChecks more such checks
	final     bool              // it can be committed even after it has expired
	expires   bucket.Instant    // it can be committed before this
	taken     bucket.Instant    // with heldInTable and heldInAllowance
	lease     leasecache.Held   // with heldInLease
	allowance allowance.Held    // with heldInAllowance
	peer      *peers.Peer       // with heldAtPeer and heldInAllowance
	owner     *peers.Peer       // if peer has relayed the check, and this node is connected to the owner
	redis     *strictstore.Hold // with heldInRedis
	// returned is closed when Redis has answered the release.
	returned <-chan struct{}
	// unanswered is the request that Redis did not answer, if the fallback admitted it instead.
	unanswered *strictstore.Unanswered
}

// A holdPlace says where a cost is held, and so how endHold commits or releases it.
type holdPlace uint8

const (
	heldNowhere holdPlace = iota // a limit denied it, or the fallback failed open
	heldInTable
	heldInLease
	heldInAllowance
	heldAtPeer
	heldAndRefunded // its allowance was recalled, so the owner has charged it
	heldByDetour    // in the table, because a peer has relayed the check back
	heldInShare
	heldInOverflow // it is taken, and refunded if the check is denied
	heldInRedis    // it is taken, and refunded if the check is denied
)

// heldBy records that a peer confirmed the hold. If the peer relayed the check, relayedTo names the
// node that has the hold.
func (h *hold) heldBy(cl *cluster.Cluster, peer *peers.Peer, relayedTo string, expires bucket.Instant) {
	h.place = heldAtPeer
	h.peer = peer
	h.expires = expires
	switch relayedTo {
	case "": // it was not relayed
	case cl.Name:
		h.place = heldByDetour
	default:
		h.owner = cl.Peers.ByID()[relayedTo]
	}
}

// valid reports whether the hold can be committed at now. A nil hold can.
func (h *hold) valid(now bucket.Instant) bool {
	return h == nil || h.place == heldNowhere || now < h.expires || h.final
}

// checkAttempt decides the check of one request by all its legs, and records it.
func (e *Engine) checkAttempt(ctx context.Context, a *attempt, d *policy.Decision) error {
	out, err := e.checkLegs(ctx, a)
	if err == nil {
		e.concludeAttempt(a, out, d)
	}
	return err
}

// checkLegs decides a check by all its legs, and counts it.
func (e *Engine) checkLegs(ctx context.Context, a *attempt) (outcome, error) {
	return e.bans.decide(ctx, a, &bookingTerms{}, nil, func() (outcome, error) {
		return e.inTurn(ctx, a.legs, bookedAs{}, func() (outcome, error) {
			return e.askWhileOff(ctx, a.legs, false, func() (outcome, error) { return e.holdAndCommit(ctx, a) })
		})
	})
}

// holdAndCommit runs both phases, and retries if all keys admit but a hold has expired.
func (e *Engine) holdAndCommit(ctx context.Context, a *attempt) (outcome, error) {
	ls := a.legs
	until := e.deadlineOf(ctx, ls)
	for i := range ls {
		if err := e.applyLegOverride(&ls[i]); err != nil {
			return outcome{}, err
		}
	}
	for try := 1; ; try++ {
		e.holdAll(ctx, a, until)
		admit, err := ls.verdict()
		admit = admit && a.mayCommit(ctx)
		committed := e.commit(ls, admit)
		if !committed {
			e.awaitReleases(ctx, ls, until)
		}
		late := admit && !committed
		// A process without peers has no deadline, because it waits for nobody.
		if !late || try == holdAttempts || e.cl.Deadline > 0 && e.cl.Elapsed() >= until {
			return outcome{admitted: committed, late: late}, err
		}
	}
}

// applyLegOverride is applyKnownOverride for a leg.
func (e *Engine) applyLegOverride(l *leg) error {
	if l.unlimited {
		return nil
	}
	err := e.applyKnownOverride(&l.key, &l.req, &l.d)
	l.yieldIfUnlimited()
	return err
}

// holdAll gets an answer for every leg before the deadline. Owners are asked first, and get no more time
// than for other checks. Redis is asked last.
func (e *Engine) holdAll(ctx context.Context, a *attempt, deadline time.Duration) {
	ls := a.legs
	begun, now := e.cl.Elapsed(), e.cl.Now()
	until := e.ownersUntil(ctx, ls, begun, deadline)
	number := e.lastHold.Add(1)
	for i := range ls {
		if !ls[i].unlimited {
			e.prepareHold(a, i, number, deadline-begun)
		}
	}
	start := func(l *leg) {
		l.until = until
		e.start(ctx, &l.key, now, &l.d)
		if !l.done() { // sending takes time
			now = e.cl.Now()
		}
	}
	e.Shortcuts.startFlooded(a, now, start)
	e.holdAtOwners(ctx, a, 0, now, until)
	for round := range ls.lastRound() {
		e.holdAtOwners(ctx, a, round+1, e.cl.Now(), e.nextRound(ctx, ls, round+1, until))
	}
	if ls.any(func(l *leg) bool { return l.Plan.IsStrict() }) {
		asked := e.cl.Elapsed()
		e.holdInRedis(ctx, ls, min(deadline, asked+e.cl.StrictTimeout(ctx, asked)))
	}
}

// holdAtOwners gets the answers for the legs of one round that are not strict. It decides what needs
// no message, sends all other legs before it waits for any, and then retries those still undecided.
func (e *Engine) holdAtOwners(ctx context.Context, a *attempt, round uint8, now bucket.Instant, until time.Duration) {
	ls := a.legs
	isDue := func(l *leg) bool { return l.round == round && !l.Plan.IsStrict() }
	view := e.cl.View()
	for _, owned := range [...]bool{false, true} { // a hold costs more in the table than in an allowance
		for i := range ls {
			l := &ls[i]
			if !l.isUnasked() || !isDue(l) || view.Owns(l.Partition) != owned {
				continue
			}
			if owned {
				a.takeIfLast(l, now)
			}
			l.until = until
			e.askHere(&l.key, now, &l.d)
		}
	}
	for i := range ls {
		if l := &ls[i]; l.isUnasked() && isDue(l) && l.needsOwner() {
			a.takeIfLast(l, now)
			e.askOwner(ctx, &l.key, &l.d)
		}
	}
	isWaiting := func(l *leg) bool { return !l.done() && !l.unlimited && isDue(l) }
	if !ls.any(isWaiting) { // this node has decided all
		return
	}
	for i := range ls {
		if l := &ls[i]; l.call != nil && isDue(l) && !l.shadow {
			l.err = e.receive(ctx, &l.key, &l.req, &l.d)
		}
	}
	for i := range ls {
		if l := &ls[i]; l.shadow && isWaiting(l) {
			e.receiveShadow(ctx, l)
		}
	}
	var retries sync.WaitGroup // rarely needed
	for i := range ls {
		if l := &ls[i]; l.err == nil && isWaiting(l) {
			retries.Go(func() {
				l.err = e.finish(ctx, &l.key, &l.req, &l.d)
				l.yieldIfUnlimited()
			})
		}
	}
	retries.Wait()
}

// takeIfLast turns the hold of a leg into a plain take, if nothing else can deny the request any more.
func (a *attempt) takeIfLast(last *leg, now bucket.Instant) {
	// The answer of a leg in shadow mode does not decide the request, a hold tells a queue that its turn
	// was used (see useTurn), and a gate that has yet to answer may deny the request.
	if last.hold == nil || last.shadow || last.turn != 0 || a.isGroup || a.gate.beside {
		return
	}
	for i := range a.legs {
		switch l := &a.legs[i]; {
		case l == last: // only the others need a hold
		case !l.done() || !l.admits() || l.hold == nil || !l.hold.valid(now): // it does not hold its cost
			return
		case l.hold.place == heldInLease: // its commit fails if the lease has ended
			return
		}
	}
	last.hold = nil
	// The take cannot be released, so the others must commit. If they have expired by then, they count as spent.
	for i := range a.legs {
		if h := a.legs[i].hold; h != nil {
			h.final = true
		}
	}
}

// prepareHold resets leg i for a new attempt. number identifies the attempt's holds, and left is the time
// until its deadline.
func (e *Engine) prepareHold(a *attempt, i int, number uint64, left time.Duration) {
	ls := a.legs
	l := &ls[i]
	l.d = policy.Decision{}
	l.err = nil
	l.state = keyOpen
	l.started = false
	l.unwatched = false
	l.declined = false
	l.restoreOperation()
	if l.withoutRedis { // an earlier attempt priced only some of the limits
		l.withoutRedis = false
		l.err = l.price(&l.req)
	}
	if l.err != nil || l.op != opTake || l.isCharge() { // only a take that can be denied is held
		return
	}
	if l.ban.plan != nil && ls.isAlone() && !a.gate.beside { // the only key is not banned, so its take is final
		return
	}
	// A hold with the number of a turn tells the queue that the turn was used.
	if turn := l.useTurn(); turn != 0 {
		number = turn
	} else if ls[:i].has(l.ID) {
		number = e.lastHold.Add(1) // holds of one bucket need different IDs
	}
	life := max(left, 0) + holdSlack
	if l.Plan.IsStrict() { // Redis is asked last, and its bucket does not refill while the cost may still be returned
		life = max(left, min(life, e.cl.OwnerReserve()+holdSlack))
	}
	h := &l.ownHold
	*h = hold{}
	l.hold = h
	h.id = lease.HoldID{Node: e.cl.Process, Number: number}
	h.life = min(life, lease.TTL)
	if n := len(l.Plan.Limits); l.Cost == 1 && len(l.Each) == 0 {
		h.costs = ones[:n:n]
	} else {
		h.costs = l.Plan.AllCosts(l.Cost, l.Each)
	}
}

// restoreOperation gives a leg the operation of its request, if an earlier attempt may only have looked.
func (l *leg) restoreOperation() {
	if l.round > 0 || (l.onlyRedis && !(l.Plan.After && l.op == opLook)) {
		l.op = operationOf(&l.req)
	}
}

// ones is shared by all holds that cost 1, which are nearly all. It is never modified.
var ones = slices.Repeat([]int64{1}, table.MaxStates)

// receiveShadow waits for the answer of a leg in shadow mode, but only as long as answers usually take:
// a limit that is not enforced must not delay checks.
func (e *Engine) receiveShadow(ctx context.Context, l *leg) {
	if l.call != nil {
		timeout := l.call.Begun + max(shadowTimeout, shadowTrips*l.peer.Latency()) - e.cl.Elapsed()
		ctx, cancel := context.WithTimeout(ctx, max(timeout, 0))
		defer cancel()
		_ = e.receive(ctx, &l.key, &l.req, &l.d)
	}
	if !l.done() {
		l.state = keyOpen
		l.err = errShadowLate
	}
}

// holdInRedis gets the answers for the strict legs, concurrently. If another leg has denied, Redis
// takes nothing, and is asked only about requests whose legs are all strict.
func (e *Engine) holdInRedis(ctx context.Context, ls legs, until time.Duration) {
	denied := ls.any(func(l *leg) bool { return !l.Plan.IsStrict() && !l.shadow && !l.admits() })
	var wg sync.WaitGroup
	for i := range ls {
		switch l := &ls[i]; {
		case !l.Plan.IsStrict() || l.unlimited: // Redis does not decide it
		case denied && (!l.onlyRedis || l.shadow):
			l.hold = nil
			l.admitUnchecked()
		case l.shadow:
			wg.Go(func() {
				var lost *strictstore.Unanswered
				if lost, l.err = e.askRedis(ctx, &l.key, min(until, e.cl.Elapsed()+shadowTimeout), &l.d); lost != nil {
					e.Redis.Keep(lost)
					l.err = errShadowLate
				}
			})
		default:
			// Its request in the group needs an answer, but must consume nothing.
			if denied {
				l.hold, l.op = nil, opLook
			}
			wg.Go(func() {
				if !e.askRedisCache(&l.key, &l.d) {
					l.err = e.askRedisOrFallBack(ctx, &l.key, &l.req, until, &l.d)
				}
			})
		}
	}
	wg.Wait()
}

// commit commits all holds if admit is set and all are still valid, and otherwise releases them. It
// reports which it did. Holds in leases go first, because a lease may have ended meanwhile.
//
// In a busy cluster, answers can take longer than any hold lasts. An expired hold counts as spent, so it is
// committed too.
func (e *Engine) commit(ls legs, admit bool) (committed bool) {
	now := e.cl.Now()
	for i := range ls {
		hasExpired := !ls[i].shadow && !ls[i].hold.valid(now)
		admit = admit && (!hasExpired || e.cl.IsBusy())
	}
	for _, leased := range [...]bool{true, false} {
		for i := range ls {
			l := &ls[i]
			isInThisPass := l.hold != nil && !l.shadow && (l.hold.place == heldInLease) == leased
			if isInThisPass && !e.endHold(&l.key, now, admit) {
				admit = false // the tokens of earlier leases stay spent
			}
		}
	}
	for i := range ls {
		if l := &ls[i]; l.shadow && l.hold != nil {
			e.endHold(&l.key, now, admit && l.hold.valid(now))
		}
	}
	return admit
}

// endHold commits or releases a hold. It reports false if the hold's lease has ended, in which case
// nothing was spent.
func (e *Engine) endHold(k *key, now bucket.Instant, commit bool) bool {
	h := k.hold
	if !commit {
		e.levels.giveBack(k)
		e.Shortcuts.Allowances.ForgetAnswer(k.ID)
	}
	switch {
	case h.unanswered == nil: // no request to Redis was lost
	case !commit:
		e.Redis.Drop(h.unanswered)
	case h.place == heldNowhere: // the fallback has failed open
		e.Redis.Keep(h.unanswered)
	default:
		e.Redis.Charge(h.unanswered, h.costs)
	}
	switch end := (protocol.HoldEnd{ID: k.ID, Hold: h.id, Commit: commit}); h.place {
	case heldInTable:
		if commit {
			e.Owner.EndHold(k.Partition, end, now)
			break
		}
		e.Owner.ReleaseHold(h.id, e.heldCharge(k, now), h.expires, now)
	case heldByDetour:
		e.Owner.EndForwardedHold(end, now)
	case heldInLease:
		return e.Leases.End(&h.lease, now, commit)
	case heldInAllowance:
		h.place = heldNowhere
		if wasReported := h.allowance.End(commit); wasReported && !commit {
			h.place = heldAndRefunded
			k.Plan.Group.Pin()
			e.Owner.Reversals.Refund(e.heldCharge(k, now))
		}
	case heldAtPeer:
		if commit && h.ample {
			h.peer.CommitLater(end)
		} else {
			h.peer.EndHold(end)
		}
		if h.owner != nil { // the relay may be leaving
			h.owner.EndHold(end)
		}
	case heldInShare:
		e.shares.EndHold(k.Partition, k.ID, now, h.id, commit)
		if commit {
			e.Debts.Add(k.Partition, k.ID, k.Plan.Group, slices.Max(h.costs), h.costs)
		}
	case heldInOverflow:
		if commit {
			e.Debts.Add(k.Partition, k.ID, k.Plan.Group, slices.Max(h.costs), h.costs)
		} else {
			_, each := k.Plan.Fallback.Costs(0, h.costs)
			e.overflow.Refund(k.ID, now, each)
		}
	case heldInRedis:
		if !commit {
			h.returned = e.Redis.Return(h.redis)
		}
	}
	return true
}

// heldCharge describes the cost of a key's hold, for its refund.
func (e *Engine) heldCharge(k *key, now bucket.Instant) reversals.Charge {
	h := k.hold
	at := e.cl.Elapsed() - time.Duration(now-h.taken)
	return reversals.Charge{ID: k.ID, Group: k.Plan.Group, Cost: slices.Max(h.costs), Each: h.costs, At: at}
}

// A denied request with several keys is answered only after the keys that admitted it have released
// its cost, so that the caller's next request finds those tokens, whichever node receives it. That
// takes a second round trip. An admitted request does not wait for its commit: a held cost counts
// like a committed one, and a refund can return it.

// deadlineOf returns when a request with these legs has to be answered.
func (e *Engine) deadlineOf(ctx context.Context, ls legs) time.Duration {
	until, _ := e.cl.Until(ctx)
	for i := range ls {
		if ls[i].Plan.IsStrict() {
			later, _ := e.cl.UntilStrict(ctx)
			return max(until, later)
		}
	}
	return until
}

// ownersUntil returns when the owners of the legs have to answer, given the request's deadline. Redis is
// asked after them, so a third of the time is kept for it: a slow owner must not cost a strict limit its
// exactness.
func (e *Engine) ownersUntil(ctx context.Context, ls legs, now, deadline time.Duration) time.Duration {
	for i := range ls {
		if ls[i].Plan.IsStrict() {
			deadline -= (deadline - now) / 3
			break
		}
	}
	return min(deadline, now+e.cl.OwnerTimeout(ctx, now))
}

// awaitReleases waits until all enforced legs have returned the cost of a denied request, or until the
// deadline. The releases continue after that.
func (e *Engine) awaitReleases(ctx context.Context, ls legs, until time.Duration) {
	for i := range ls {
		switch l := &ls[i]; {
		case l.shadow || l.hold == nil: // it is not awaited, or has no hold to release
		case l.hold.place == heldAtPeer, l.hold.place == heldAndRefunded:
			l.released = e.roundTrip(&l.key, l.hold.peer, until)
		default:
			l.released = l.hold.returned
		}
	}
	for i := range ls {
		l := &ls[i]
		if l.released != nil && !l.shadow {
			timer := time.NewTimer(until - e.cl.Elapsed())
			select {
			case <-l.released:
			case <-timer.C:
			case <-ctx.Done():
			}
			timer.Stop()
		}
		l.released = nil
	}
}

// roundTrip sends a look to a peer, and returns a channel that is closed when the look completes.
// The end of a hold is not acknowledged, but messages to a peer stay in order, so the look's answer
// confirms it.
func (e *Engine) roundTrip(k *key, peer *peers.Peer, until time.Duration) <-chan struct{} {
	done := make(chan struct{})
	g := k.Plan.Group
	conns := e.cl.Peers
	g.Pin()
	c := conns.NewCall()
	c.Group = g
	c.Begun = e.cl.Elapsed()
	c.Expires = until
	c.Check = protocol.Check{ID: k.ID, Look: true}
	c.Completed = func(c *peers.Call) {
		if c.Late != nil { // the release may be lost too
			c.Late.Then(e.Owner.Reversals.CountIfLost)
		}
		g.Release()
		conns.Recycle(c)
		close(done)
	}
	if !peer.Send(c) {
		c.Completed(c)
	}
	return done
}

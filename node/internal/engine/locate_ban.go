package engine

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/bans"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// A banGate wraps stages 4 to 6 for the legs of policies with block_for. Its method enforce denies the
// requests of banned keys, and its method impose bans the keys that have exceeded a limit.
type banGate struct {
	e     *Engine
	cache bans.Cache
}

// A legBan is the ban of a leg's key.
type legBan struct {
	plan    *rules.Plan   // nil if no ban applies to the leg
	left    time.Duration // 0 unless the key is banned
	attempt bool          // the request is reserved as an attempt
	wait    time.Duration // the rest of the ban in the leg's answer, which the request may have started
}

// markAttempt notes that the legs belong to a policy.ReserveRequest with Attempt.
func (ls legs) markAttempt() {
	for i := range ls {
		l := &ls[i]
		l.ban.attempt = l.ban.plan != nil
	}
}

// bookingTerms describes how a request would be booked. It is zero for a plain check.
type bookingTerms struct {
	op     booking.Request
	number uint64
	cycle  *idCycle // as in attempt
}

// A probe asks about a leg's ban or limits, and does not count as a check.
type probe struct {
	leg
	of *leg
}

func (l *leg) mayBeBanned() bool { return l.ban.plan != nil && !l.unlimited }

func (l *leg) isBanned() bool { return l.ban.left > 0 }

// denyFor adds a ban to the leg's answer. In shadow mode the request is admitted, so it has no refusal.
func (l *leg) denyFor(left time.Duration) {
	bans.Deny(&l.d, left)
	l.ban.wait = left
	if l.shadow {
		l.d.Refusal = policy.NoRefusal
	}
}

// enforce reports whether a ban denies the request. If so, it has decided all legs. Otherwise it has
// decided only those that are banned in shadow mode. est is nil for a check.
func (g *banGate) enforce(ctx context.Context, ls legs, terms *bookingTerms, est *estimate) (denied bool, err error) {
	g.exemptRepetition(ctx, ls, terms)
	isBarred := func(l *leg) bool { return l.isBanned() && !l.shadow }
	// A banned request reports the longer of two waits: that of the ban, and that of its limits.
	looks, err := g.lookAtLimits(ctx, ls, ls.any(isBarred), est)
	if err != nil {
		return false, err
	}
	denied = ls.any(isBarred) // an override may have made a key unlimited
	for i := range ls {
		switch l := &ls[i]; {
		case !denied || l.unlimited: // the later stages ask it, or nothing limits it
		case l.isPastRequest(est):
			err = g.charge(ctx, ls[i:i+1], terms)
		default: // its look replaces this answer below; a concurrency limit has no look
			l.op, l.booking = opLook, nil
			l.answered = false
			l.admitUnchecked()
		}
		if err != nil {
			return false, err
		}
	}
	for i := range looks {
		if p := &looks[i]; !p.unlimited && (denied || p.of.isBanned()) {
			p.answer(g.e.cl.Name)
		}
	}
	return denied, nil
}

// isPastRequest reports whether the leg only charges a request that has ended, whatever the limits say.
// Under cost.after a reservation looks like such a charge, but has an estimate.
func (l *leg) isPastRequest(est *estimate) bool { return l.isCharge() && est == nil }

// charge charges the cost of a past request, which is due even if another of its keys is banned.
func (g *banGate) charge(ctx context.Context, ls legs, terms *bookingTerms) (err error) {
	if terms.number == 0 {
		_, err = g.e.holdAndCommit(ctx, &attempt{legs: ls})
	} else {
		_, err = g.e.bookAll(ctx, &attempt{legs: ls}, terms.op, terms.number)
	}
	return err
}

// answer copies the decision of a probe to its leg, which will not be asked itself.
func (p *probe) answer(node string) {
	l, counts := p.of, p.Plan.Counts
	// An error of an enforced leg has already ended the request, so this one is of a leg in shadow mode.
	// Its ban is reported even though its limits have not answered.
	if l.d, l.err = p.d, p.err; l.err != nil {
		if !l.isBanned() {
			return
		}
		l.err = nil
		l.Plan.Describe(&l.d, bucket.Decision{Allowed: true}, l.Plan.Fallback.Least, policy.Local, node)
	}
	if l.isBanned() {
		l.denyFor(l.ban.left)
		counts.Bans[l.part].Denied.Add(1)
		l.unlimited = l.shadow // so that the later stages skip it
	}
	l.by = p.by
	l.answered = true
}

// A banLook asks for the bans of a request's keys.
type banLook struct {
	probes   []probe
	asked    bucket.Instant
	pending  bool // some answer has to come from another process
	expected bool // the latest answer that this node has for some key is a ban
}

// skipLook makes the legs that may be banned conditional, unless one of them needs a look.
func (g *banGate) skipLook(ls legs, terms *bookingTerms) {
	if len(ls) == 1 { // a key that declines consumes nothing, even for a settled check
		terms = &bookingTerms{}
	}
	if !g.e.cl.Finalized(cluster.Version8) || !ls.canBeUndone(terms) {
		return
	}
	now := g.e.cl.Now()
	for i := range ls {
		l := &ls[i]
		l.conditional = l.mayBeBanned()
		needsLook := l.conditional && (l.shadow || g.cache.NeedsLook(bans.ID(l.ID), now, l.decidesLocally()))
		// A cached denial spares the other keys everything but their looks.
		if needsLook || len(ls) > 1 && g.e.Shortcuts.Denials.IsFlooded(l.ID, now) {
			ls.dropConditions()
			return
		}
	}
}

// learnUnbanned caches the answers of the conditional legs, which reveals the keys that become busy.
func (g *banGate) learnUnbanned(ls legs, asked bucket.Instant) {
	for i := range ls {
		if l := &ls[i]; l.conditional && l.by == rules.ByPeer {
			g.cache.Learn(bans.ID(l.ID), asked, 0, l.decidesLocally())
		}
	}
}

// startLook asks for the ban of each leg that is not conditional, and does not wait.
func (g *banGate) startLook(ctx context.Context, ls legs) (look banLook) {
	look.asked = g.e.cl.Now()
	for i := range ls {
		l := &ls[i]
		if !l.mayBeBanned() {
			continue
		}
		if id := bans.ID(l.ID); !g.isLocal(l) {
			left, ok := g.cache.Recent(id, look.asked, l.decidesLocally())
			look.expected = look.expected || left > 0
			if ok && !l.conditional {
				l.ban.left = left
				continue
			}
		}
		if !l.conditional {
			look.probes = append(look.probes, l.banProbe(opLook))
		}
	}
	g.start(ctx, look.probes)
	for i := range look.probes {
		p := &look.probes[i]
		look.pending = look.pending || !p.done()
		look.expected = look.expected || p.isAnswered() && p.d.ResetAfter > 0
	}
	return look
}

// finishLook sets the rest of each leg's ban. Without an answer, the last known ban applies.
func (g *banGate) finishLook(ctx context.Context, ls legs, look *banLook) error {
	err := g.await(ctx, look.probes)
	for i := range look.probes {
		p, l := &look.probes[i], look.probes[i].of
		left := p.d.ResetAfter
		if !p.isAnswered() {
			left = g.cache.Known(p.ID, look.asked)
			// The key has the same owner as its ban, so it goes to its fallback without a second wait.
			// That does not apply in shadow mode, or if the request has a queue.
			l.silent = !l.shadow && !ls.any((*leg).hasQueue)
		}
		if !g.isLocal(l) {
			g.cache.Learn(p.ID, look.asked, left, l.decidesLocally())
		}
		if l.mayBeBanned() { // its owner may have reported meanwhile that the key is unlimited
			l.ban.left = left
		}
	}
	return err
}

// exemptRepetition lifts the bans for a request that was admitted before under its ID.
func (g *banGate) exemptRepetition(ctx context.Context, ls legs, terms *bookingTerms) {
	for i := range ls {
		// Only a request with an ID has an alias. An owner that has just failed to answer is not asked again.
		if l := &ls[i]; l.isBanned() && terms.op.Alias != 0 && !l.silent && g.knows(ctx, l, terms) {
			l.ban = legBan{}
		}
	}
}

// knows reports whether the request is already booked at the leg's key.
func (g *banGate) knows(ctx context.Context, l *leg, terms *bookingTerms) bool {
	if l.shadow {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, shadowTimeout)
		defer cancel()
	}
	number := terms.number
	if terms.cycle != nil { // the retry of a refunded check is no repetition
		cycle := *terms.cycle
		if !cycle.wasRead {
			cycle.read(ctx)
		}
		number = cycle.checkNumber()
	}
	return g.e.Reservations.Knows(ctx, l.Key, number)
}

// lookAtLimits probes the rate limits and quotas of the banned legs, or of all legs, to find out how long
// they would make the request wait. It applies the overrides that the owners report.
func (g *banGate) lookAtLimits(ctx context.Context, ls legs, all bool, est *estimate) (probes []probe, err error) {
	now := g.e.cl.Now()
	for i := range ls {
		l := &ls[i]
		isRateOrQuota := l.part < rules.InFlight
		canDelay := !l.unlimited && isRateOrQuota && !l.isPastRequest(est)
		if isSelected := all || l.isBanned(); !isSelected || !canDelay {
			continue
		}
		if err := g.e.applyLegOverride(l); err != nil {
			return nil, err
		}
		p := probe{of: l}
		p.key = lookKey(l.Key)
		p.base = l.base
		p.silent = l.silent
		p.req = l.req
		p.unlimited = l.unlimited
		if l.unlimited {
			p.state = keyDecided
		}
		p.req.CheckOnly = true
		if !p.done() && l.isBanned() && g.cache.RecentLevel(bans.ID(l.ID), &p.Key, now, &p.d) {
			p.state = keyDecided
			p.by = rules.ByDenyLease
			p.d.DecidedBy = policy.DenyLease
			p.d.Node = g.e.cl.Name
			if p.Plan.IsStrict() {
				p.by, p.d.DecidedBy = rules.ByDenial, policy.Redis
			}
		}
		probes = append(probes, p)
	}
	if err := g.ask(ctx, probes); err != nil {
		return nil, err
	}
	for i := range probes {
		p, l := &probes[i], probes[i].of
		switch {
		case p.unlimited:
			l.ban = (legBan{})
			if !l.unlimited {
				l.d = p.d
				l.base = p.base
				l.unlimited = true
				l.yieldIfUnlimited()
			}
			continue
		case p.switched:
			l.Key = p.Key
			l.base = p.base
			l.switched = true
		}
		isCached := p.by == rules.ByDenyLease || p.by == rules.ByDenial // from RecentLevel, above
		if l.isBanned() && p.isAnswered() && !isCached {
			g.cache.LearnLevel(bans.ID(p.ID), &p.Key, now, &p.d)
		}
	}
	if !ls.needEstimate() {
		return probes, nil
	}
	// An override has replaced the limits that the estimate assumed, so the looks had the wrong costs.
	if err := g.e.estimate(ls, est); err != nil {
		return nil, err
	}
	return g.lookAtLimits(ctx, ls, all, est)
}

// impose bans the keys that have exceeded a limit, and adds that to their answers. It waits for the
// owners, so that the next request finds the ban at any node.
func (g *banGate) impose(ctx context.Context, ls legs) {
	var probes []probe
	for i := range ls {
		l := &ls[i]
		isRequest := l.op != opLook || l.Plan.After && !l.req.Simulated // cost.after admits requests by a look
		canStartBan := l.ban.plan != nil && !l.isBanned()
		if !canStartBan || !isRequest || l.err != nil {
			continue
		}
		// A policy's limit that admits nothing is a trap, which bans at once. An override of 0/s is not: it
		// must stop a key only for as long as the operator wants.
		isTrapped := bans.AdmitsNothing(&l.d) && !l.switched
		if isTrapped || bans.Exceeds(&l.d) && g.isFinal(ctx, l) {
			probes = append(probes, l.banProbe(opTake))
		}
	}
	if probes == nil {
		return
	}
	now := g.e.cl.Now()
	_ = g.ask(ctx, probes) // without an answer the denial stands, and the next one tries again
	for i := range probes {
		p, l := &probes[i], probes[i].of
		if !p.isAnswered() || p.d.ResetAfter == 0 {
			continue
		}
		if p.d.Allowed && !l.shadow {
			g.e.Denials.BanStarted(&l.Key, &l.req, &l.d, p.d.ResetAfter)
		}
		l.denyFor(p.d.ResetAfter)
		if p.d.Allowed {
			l.Plan.Counts.Bans[l.part].Started.Add(1)
		}
		if !g.isLocal(l) {
			g.cache.Learn(p.ID, now, p.d.ResetAfter, l.decidesLocally())
		}
	}
}

// isFinal reports whether a leg's denial depends neither on attempts that may yet succeed, nor on leased
// tokens that may yet be returned. Without an answer it reports false, and the next denial asks again.
func (g *banGate) isFinal(ctx context.Context, l *leg) bool {
	// A denial is early if the missing tokens are only leased to other nodes.
	mayBeEarly := l.Plan.Leased && !l.Plan.IsStrict() && l.d.Refusal == policy.NoRefusal
	if !l.ban.attempt && !mayBeEarly {
		return true
	}
	timeout := g.e.cl.LookupTimeout(ctx, l.Partition)
	if l.shadow {
		timeout = shadowTimeout
	} else if l.Plan.IsStrict() {
		timeout = g.e.cl.RedisTimeout(g.e.cl.StrictTimeout(ctx, g.e.cl.Elapsed()))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if l.Plan.IsStrict() {
		const withReservations = true
		stored, _, err := g.e.Redis.Read(ctx, l.Plan.Redis, l.ID, withReservations)
		exceeds := false // the denial may have been cached before an attempt was cancelled
		for i, r := range stored {
			exceeds = exceeds || l.exceeds(i, r.Used)
		}
		return err == nil && exceeds && !stored[0].Open // an open reservation may yet be cancelled
	}
	if l.ban.attempt && !g.e.Reservations.IsExhausted(ctx, l.Key) {
		return false
	}
	return !mayBeEarly || g.exceedsWithoutLeases(ctx, l)
}

// exceedsWithoutLeases reports whether a denied leg would not fit even if all leased tokens came back. It
// recalls them, because a key that is always above its rate would otherwise always have some.
func (g *banGate) exceedsWithoutLeases(ctx context.Context, l *leg) bool {
	all, _ := g.e.reader.ReadAndRecall(ctx, l.Key) // a key whose usage is unknown is not banned
	elapsed := time.Duration(g.e.cl.Now() - cmp.Or(l.at, g.e.cl.Now()))
	for i, r := range all {
		used, limit := r.Used-r.Leased, &l.Plan.Limits[i]
		drains := limit.Algorithm == bucket.TokenBucket && limit.Count > 0 && limit.Name == l.d.LimitName
		isRetryDue := l.d.DecidedBy == policy.Owner && elapsed >= l.d.RetryAfter
		if drains && r.Leased == 0 && isRetryDue {
			// A fast bucket has room again by now, so add what has drained since the denial.
			used += int64(min(math.Ceil(float64(elapsed)*float64(limit.Count)/float64(limit.Per)), bucket.MaxTokens))
		}
		if l.exceeds(i, used) {
			return true
		}
	}
	return false
}

// exceeds reports whether the leg's cost does not fit one of its limits at the given usage.
func (l *leg) exceeds(limit int, used int64) bool {
	return l.CostOf(limit) > 0 && used+l.CostOf(limit) > l.Plan.Capacity(limit)
}

// banProbe returns a probe of the leg's ban. opLook reads the ban, and opTake starts it unless it is
// running. Either way, the answer's ResetAfter is the rest of the ban. The cost is the whole bucket of the
// ban, which fits only while no ban is running (see package bans).
func (l *leg) banProbe(op operation) probe {
	p, pl := probe{of: l}, l.ban.plan
	p.Key = rules.Key{Plan: pl, ID: bans.ID(l.ID), Partition: l.Partition, Cost: pl.Capacity(0)}
	p.op, p.shadow = op, true // as in lookKey, so that it does not count as a check
	return p
}

func (p *probe) isAnswered() bool { return p.done() && p.err == nil && !p.d.Degraded }

// isLocal reports whether this node's own table has the leg's ban.
func (g *banGate) isLocal(l *leg) bool { return !l.Plan.IsStrict() && g.e.cl.View().Owns(l.Partition) }

// decidesLocally reports whether a node may decide the leg with tokens that it got in advance.
func (l *leg) decidesLocally() bool {
	if l.Plan.IsStrict() {
		return l.Plan.Policy.Strict.Prefetch > 1
	}
	return l.Plan.Leased
}

// ask gets the answers of all probes concurrently. The error is the first of an enforced leg.
func (g *banGate) ask(ctx context.Context, probes []probe) error {
	g.start(ctx, probes)
	return g.await(ctx, probes)
}

// start is the first half of ask, which does not wait.
func (g *banGate) start(ctx context.Context, probes []probe) {
	for i := range probes {
		if p := &probes[i]; !p.done() && !p.Plan.IsStrict() {
			g.e.start(ctx, &p.key, g.e.cl.Now(), &p.d)
			if p.done() {
				g.finish(ctx, p)
			}
		}
	}
}

// await is the second half of ask.
func (g *banGate) await(ctx context.Context, probes []probe) (err error) {
	var wg sync.WaitGroup
	for i := range probes {
		p := &probes[i]
		if p.done() {
			continue
		}
		if i == len(probes)-1 {
			g.finish(ctx, p)
		} else {
			wg.Go(func() { g.finish(ctx, p) })
		}
	}
	wg.Wait()
	for i := range probes {
		if p := &probes[i]; err == nil && !p.of.shadow {
			err = p.err
		}
	}
	return err
}

// finish waits for the answer of a probe, and notes who gave it.
func (g *banGate) finish(ctx context.Context, p *probe) {
	switch e := g.e; {
	case p.Plan.IsStrict():
		until, _ := e.cl.UntilStrict(ctx)
		if p.of.shadow {
			until = min(until, e.cl.Elapsed()+shadowTimeout)
		}
		p.err = e.askRedisOrFallBack(ctx, &p.key, &p.req, until, &p.d)
	case p.of.shadow:
		e.receiveShadow(ctx, &p.leg)
	default:
		p.err = e.finish(ctx, &p.key, &p.req, &p.d)
	}
	switch {
	case p.d.Degraded:
		p.by = rules.ByFallback
	case p.d.DecidedBy == policy.Redis:
		p.by = rules.ByRedis
	case p.d.Node != g.e.cl.Name:
		p.by = rules.ByPeer
	}
}

// isBannable reports whether a ban can deny the leg. It prevents neither a refund nor the charge of a
// past request. Under cost.after, a reservation looks like such a charge until it is booked.
func (l *leg) isBannable(reserves bool) bool {
	return l.op != opRefund && (reserves || !l.isCharge())
}

package allowance

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A registry has the standing allowances that an owner has granted, and the changes that their holders must
// learn. It is safe for concurrent use. Its lock is taken after that of a partition.
type registry struct {
	poolSizes
	// confirmed is the number of the last change that all holders have confirmed.
	confirmed atomic.Uint64
	// guarded has the scopes in which some holder may spend. The slice is never modified.
	guarded atomic.Pointer[[]*scopeState]

	mu       sync.Mutex
	latest   uint64               // the number of the last change
	log      []change             // the changes up to latest that a holder may still need
	set      map[subject]struct{} // the result of all changes
	scopes   map[scope]*scopeState
	sessions map[string]*standingSession // by process
	holders  []*standingSession          // those that have a share
	waiters  []waiter                    // in the order of their changes
	asked    uint64                      // holders were asked to confirm the changes up to this one

	// avoided is the number of checks that needed no forwarding, minus the cost of confirming listed keys.
	avoided int64
}

// A standingSession is an owner's record of one holder.
type standingSession struct {
	node string

	serving sync.Mutex // guards this group
	number  uint64     // of the last report
	reply   []byte     // to that report

	// registry.mu guards this group.
	epoch     uint64 // 0 after a write-off
	share     int64  // the most tokens of a key that it may have spent without a report
	confirmed uint64
	heardAt   time.Duration
}

// scopeState is what an owner knows of a scope. registry.mu guards all but closedAt.
type scopeState struct {
	scope
	closedAt          atomic.Uint64 // the change that has closed it, or 0
	isGuarded         bool
	wantedAt, opensAt time.Duration
}

// A waiter waits for the confirmations of a change. done is closed when each holder has confirmed the
// change or is overdue.
type waiter struct {
	change uint64
	done   chan struct{}
}

// maxLog bounds the log. A holder that is further behind gets a snapshot.
const maxLog = maxListed

func (r *registry) init(sizes poolSizes) {
	r.poolSizes = sizes
	r.set = make(map[subject]struct{})
	r.scopes = make(map[scope]*scopeState)
	r.sessions = make(map[string]*standingSession)
	r.guarded.Store(new([]*scopeState))
}

// publish appends a change, and returns its number.
func (r *registry) publish(s subject, isSet bool) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.publishLocked(s, isSet)
}

func (r *registry) publishLocked(s subject, isSet bool) uint64 {
	r.latest++
	r.log = append(r.log, change{s, isSet})
	setMember(r.set, s, isSet)
	if len(r.log) > maxLog {
		r.log = r.log[1:]
	}
	return r.latest
}

// unconfirmed returns the sum of the shares whose holders have not confirmed a change, and whether any of
// these holders can still be expected to. r.mu must be held.
func (r *registry) unconfirmed(change uint64, now time.Duration) (tokens int64, isExpected bool) {
	for _, s := range r.holders {
		if s.confirmed < change {
			tokens += s.share
			isExpected = isExpected || now-s.heardAt < standingOverdue
		}
	}
	return tokens, isExpected
}

// hurry asks the holders to confirm a change at once (rule 4), and returns the sum of the shares of those
// that have not. done is closed when they have, and is nil if none is expected to. Each holder that is asked
// lowers r.avoided by cost.
func (r *registry) hurry(
	change uint64, cost int64, now time.Duration, notify func(node string),
) (tokens int64, done <-chan struct{}) {
	if change <= r.confirmed.Load() {
		return 0, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	tokens, isExpected := r.unconfirmed(change, now)
	if !isExpected {
		return tokens, nil
	}
	// A round of confirmations that covers the change is in progress.
	if i := slices.IndexFunc(r.waiters, func(w waiter) bool { return w.change >= change }); i >= 0 {
		return tokens, r.waiters[i].done
	}
	r.asked = r.latest
	for _, s := range r.holders {
		notify(s.node)
	}
	// isWasteful tests only the sign, so the deficit stops at -1.
	r.avoided = max(r.avoided-cost*int64(len(r.holders)), -1)
	w := waiter{r.latest, make(chan struct{})}
	r.waiters = append(r.waiters, w)
	return tokens, w.done
}

// tidy derives all that depends on the holders' confirmations. r.mu must be held.
func (r *registry) tidy(now time.Duration) {
	r.holders = slices.DeleteFunc(r.holders, func(s *standingSession) bool { return s.share == 0 })
	confirmed := r.latest
	for _, s := range r.holders {
		confirmed = min(confirmed, s.confirmed)
	}
	r.confirmed.Store(confirmed)
	if needed := r.latest - confirmed; needed < uint64(len(r.log)) {
		r.log = r.log[uint64(len(r.log))-needed:]
	}
	r.waiters = slices.DeleteFunc(r.waiters, func(w waiter) bool {
		_, isExpected := r.unconfirmed(w.change, now)
		if !isExpected {
			close(w.done)
		}
		return !isExpected
	})
}

func (r *registry) sessionOf(process, node string, now time.Duration) *standingSession {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sessions[process]
	if s == nil {
		s = &standingSession{node: node, heardAt: now}
		r.sessions[process] = s
	}
	return s
}

// renew completes the reply to a report whose tokens were charged. fair is the share that the holder should
// have. r.mu must be held.
func (r *registry) renew(s *standingSession, q *standingReport, fair int64, a *standingReply) {
	s.share = min(s.share, q.kept) // rule 1: a share shrinks only when its holder reports that it has less
	s.confirmed = max(s.confirmed, min(q.confirmed, r.latest))
	if s.share == 0 { // it can spend nothing before it has this reply
		s.confirmed = r.latest
	}
	free := r.pool // rule 1
	for _, other := range r.holders {
		free -= other.share
	}
	s.share += max(min(fair-s.share, free), 0)
	if s.share > 0 && !slices.Contains(r.holders, s) {
		r.holders = append(r.holders, s)
	}
	a.share = min(s.share, fair)
	a.isAwaited = s.confirmed < r.asked

	// The reply continues from the last change that the holder has received (q.applied). Only
	// operations that wait for the holder need q.confirmed, which also covers its earlier tokens.
	behind := r.latest - q.applied
	switch {
	// Without a share the holder needs no changes, and the log is not kept for it. An empty
	// snapshot clears what it has. Epoch 0 makes its next report start a new epoch, so that it gets
	// a full snapshot with its next share.
	case s.share == 0:
		s.epoch = 0
		a.isSnapshot = true
	// The log has all changes that the holder is missing.
	case q.epoch == s.epoch && q.applied <= r.latest && behind <= uint64(len(r.log)):
		a.changes = r.log[uint64(len(r.log))-behind:]
	default:
		a.isSnapshot = true
		for subject := range r.set {
			a.changes = append(a.changes, change{subject, true})
		}
	}
	a.epoch = s.epoch
	a.latest = r.latest
}

// want records that a holder has checks under some terms. r.mu must be held.
func (r *registry) want(t Terms, now time.Duration) {
	if !r.suits(t.Group) {
		return
	}
	limits := t.Group.Limits()
	for i := range limits {
		wanted := scopeOf(&limits[i], t.Name)
		if s := r.scopes[wanted]; s != nil {
			s.wantedAt = now
		} else if len(r.scopes) < maxScopes && wanted != (scope{}) {
			// Operations that have skipped the guard, because it was not active, get the time to end.
			r.scopes[wanted] = &scopeState{scope: wanted, wantedAt: now, opensAt: now + superviseInterval}
		}
	}
}

// closeScope stops all spending in a scope for a while, and returns the number of that change.
func (r *registry) closeScope(s *scopeState, now time.Duration) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closeScopeLocked(s, now)
}

func (r *registry) closeScopeLocked(s *scopeState, now time.Duration) uint64 {
	if s.closedAt.Load() == 0 {
		s.closedAt.Store(r.publishLocked(subject{kind: scopeSubject, scope: s.scope}, false))
		s.opensAt = now + closedFor
	}
	return s.closedAt.Load()
}

const (
	// confirmationCost is the cost of one holder's confirmation, in forwarded checks: a notice and two reports.
	confirmationCost = 3
	// Opening a scope raises registry.avoided to at least minAvoided. It never exceeds maxAvoided.
	minAvoided, maxAvoided = 128, 4096
)

// isWasteful reports whether confirmations have cost more messages than the holders have saved.
func (r *registry) isWasteful() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.avoided < 0
}

// review writes off silent holders, and closes unused scopes. It starts to guard the scopes that may open
// (rule 6), and returns them. Call it once a second.
func (r *registry) review(now time.Duration, mayOpen bool) (opening []*scopeState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for process, s := range r.sessions {
		silence := now - s.heardAt
		if silence > writeOffAfter {
			s.share = 0
			s.epoch = 0
		}
		if silence > forgetAfter {
			delete(r.sessions, process)
		}
		// Closing the scope again would have to count this holder's share as spent.
		mayOpen = mayOpen && (s.share == 0 || silence < standingOverdue)
	}
	r.tidy(now)
	var guarded []*scopeState
	for _, s := range r.scopes {
		isUnused := now-s.wantedAt > closedFor
		if isUnused && s.isGuarded && s.closedAt.Load() == 0 {
			r.closeScopeLocked(s, now)
			s.opensAt = now // it has not proved unsuitable, and its traffic may be about to return
		}
		// All holders have confirmed that the scope is closed, so it needs no guard any more.
		if closedAt := s.closedAt.Load(); closedAt != 0 && closedAt <= r.confirmed.Load() {
			// A new state, because an operation may still be looking at this one.
			s = &scopeState{scope: s.scope, wantedAt: s.wantedAt, opensAt: s.opensAt}
			r.scopes[s.scope] = s
		}
		switch {
		case s.isGuarded: // it stays so until all holders have confirmed that it is closed
		case isUnused:
			delete(r.scopes, s.scope)
		case mayOpen && now >= s.opensAt:
			s.isGuarded = true
			opening = append(opening, s)
		}
		if s.isGuarded {
			guarded = append(guarded, s)
		}
	}
	r.guarded.Store(&guarded)
	return opening
}

// openScopes lets holders spend in the scopes from review, once their used keys are listed. It reports whether
// another review is needed.
func (r *registry) openScopes(opening []*scopeState) (more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range opening {
		if s.closedAt.Load() == 0 {
			r.publishLocked(subject{kind: scopeSubject, scope: s.scope}, true)
			r.avoided = max(r.avoided, minAvoided)
		}
	}
	return len(r.sessions)+len(r.scopes) > 0
}

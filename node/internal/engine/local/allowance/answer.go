package allowance

import "github.com/drossel-dev/drossel/bucket"

// answer applies a report once, however often it arrives, and returns the encoded reply. nodes is the
// size of the cluster.
func (l *ledger) answer(s *session, q *report, nodes int) []byte {
	s.serving.Lock()
	defer s.serving.Unlock()
	if q.number <= s.number { // rule 5: a repetition counts once, and nobody waits for an earlier reply
		return s.reply
	}
	// Without the session's epoch, the holder is new or was written off. Its usage is charged, but
	// it is granted nothing until it has learned the new epoch.
	isCurrent := q.epoch == s.epoch && s.epoch != 0
	if !isCurrent {
		l.writeOff(s)
		s.epoch = l.epochs.Add(1)
	}
	s.overdue.Store(false)
	r := reply{epoch: s.epoch, verdicts: make([]verdict, len(q.items))}
	now := l.Now()
	for i, x := range q.items {
		if !isCurrent {
			x.intent = max(x.intent, wantNone)
		}
		r.verdicts[i] = l.answerItem(s, x, q.terms[x.terms], nodes, now)
	}

	l.mu.Lock()
	s.lastReport = l.Elapsed()
	r.recalls = firstKeys(s.owed, maxItems)
	r.recalls = append(r.recalls, takeKeys(s.voided, maxItems-len(r.recalls))...)
	misinformed := takeKeys(s.misinformed, maxItems)
	l.mu.Unlock()
	r.corrections = make([]correction, 0, len(misinformed))
	for _, id := range misinformed {
		r.corrections = append(r.corrections, correction{id, l.correct(s, id, now)})
	}
	s.number = q.number
	s.reply = r.encode()
	return s.reply
}

// answerItem charges the usage of one key, and restores its allowance if it is still far from its floor.
func (l *ledger) answerItem(s *session, x item, t Terms, nodes int, now bucket.Instant) verdict {
	part := l.PartitionOf(x.id)
	ps := &l.parts[part]
	ps.Lock()
	defer ps.Unlock()
	decides := l.MayDecide(part, now)
	p := ps.promises[x.id]
	if x.spent > 0 {
		at := p.dateOf(x, now)
		if !decides || l.table.DebitChecks(part, x.id, t.Group, at, at, int64(x.spent)) != nil {
			return verdict{outcome: notCharged}
		}
		l.listIfUsed(ps, part, x.id, t.Group, now)
	}
	// A new allowance would only be recalled for the lease.
	if x.intent == wantLease {
		l.exclude(ps, x.id)
	}
	if p == nil || p.indexOf(s) < 0 { // the holder has no share yet
		if p != nil && x.spent > 0 { // no allowance has covered these tokens
			l.recall(x.id, p)
		}
		if x.intent != wantMore || !decides || !l.addShare(part, s, x.id, t, nodes, now) {
			return verdict{outcome: ended}
		}
		p = ps.promises[x.id]
	}
	i := p.indexOf(s)
	p.resize(i, min(x.kept, p.shares[i].tokens))
	v, room := l.measure(part, x.id, t, now)
	v = l.tell(&p.shares[i], t, v, now)
	if !decides {
		room = -1 // so that observe recalls the allowances
	}
	l.observe(x.id, p, v, room, int64(x.spent), s, now)
	if x.intent == wantMore && !p.recalling {
		_, size := t.sizes(nodes)
		// Top the share up, within the budget (rule 2) and the room that is not yet promised (rule 4).
		more := uint8(max(min(size-int64(x.kept), p.budget-p.out, room-p.out-l.spendable(ps, x.id, t.Group, 0)), 0))
		p.resize(i, p.shares[i].tokens+more)
		return verdict{outcome: granted, more: more, level: v}
	}
	if x.kept > 0 { // the share must stay until these tokens are returned
		return verdict{outcome: recalled}
	}
	l.endShare(ps, x.id, p, i)
	return verdict{outcome: ended}
}

// addShare gives a holder an empty share of a key, and reports whether it did.
func (l *ledger) addShare(part int, s *session, id bucket.ID, t Terms, nodes int, now bucket.Instant) bool {
	ps := &l.parts[part]
	if ps.suspended > 0 || l.draining.Load() { // rule 7: all allowances are being recalled
		return false
	}
	if l.shares.Load() >= l.maxShares || l.table.IsFull(now) { // memory is short
		return false
	}
	budget, size := t.sizes(nodes)
	p := ps.promises[id]
	// All shares of a key have the same terms, and stay within its budget (rule 2).
	if p != nil && (p.recalling || !p.terms.equal(t) || p.out+size > p.budget) {
		return false
	}
	// The key was recalled a moment ago (rule 7), or was last checked against other limits.
	if h := ps.hintFor(id); l.Elapsed() < h.excludedUntil || (h.group != nil && h.group != t.Group) {
		return false
	}
	if l.withholds != nil && l.withholds(part, id, t.Group, now) {
		return false
	}
	if _, room := l.measure(part, id, t, now); room < grantBudgets*budget { // rule 3
		return false
	}
	if p == nil {
		if ps.promises == nil {
			ps.promises = make(map[bucket.ID]*promise)
		}
		t.Group.Pin()
		p = &promise{terms: t, budget: budget, chargedAt: now}
		ps.promises[id] = p
	}
	p.shares = append(p.shares, share{session: s})
	s.shares++
	l.shares.Add(1)
	return true
}

// correct returns the current level of a key, for a holder s that has a share of it.
func (l *ledger) correct(s *session, id bucket.ID, now bucket.Instant) level {
	part := l.PartitionOf(id)
	ps := &l.parts[part]
	ps.Lock()
	defer ps.Unlock()
	p := ps.promises[id]
	v, room := l.measure(part, id, p.terms, now)
	if room < 0 {
		return v // nothing is spendable
	}
	return l.tell(&p.shares[p.indexOf(s)], p.terms, v, now)
}

package allowance

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// An exchange is a report in flight. An account has at most one, which ends with complete or abandon.
type exchange struct {
	report
	entries []*entry // of its items
	sent    bucket.Instant
}

// begin returns the account's next report, or nil if there is nothing to report.
func (a *account) begin(number uint64, now bucket.Instant) *exchange {
	a.mu.Lock()
	defer a.mu.Unlock()
	size := min(len(a.queue), maxItems)
	x := &exchange{report: report{number: number, epoch: a.epoch}, sent: now}
	x.items = make([]item, 0, size)
	x.entries = make([]*entry, 0, size)
	taken := 0
	for ; taken < size && len(x.terms) < maxTerms; taken++ {
		e := a.queue[taken]
		e.queued = false
		if !e.removed {
			x.add(e)
		}
	}
	a.queue = slices.Delete(a.queue, 0, taken)
	if len(a.queue) > 0 {
		a.urgent.Send()
	}
	if len(x.items) == 0 {
		return nil
	}
	return x
}

func (x *exchange) add(e *entry) {
	i := slices.IndexFunc(x.terms, e.terms.equal)
	if i < 0 {
		i = len(x.terms)
		x.terms = append(x.terms, e.terms)
	}
	x.items = append(x.items, item{id: e.id, terms: uint8(i), spent: e.spent, kept: e.left + e.held, intent: e.intent})
	x.entries = append(x.entries, e)
	e.spent = 0
	e.checks = 0
}

// complete applies the owner's reply.
func (a *account) complete(x *exchange, r *reply, now bucket.Instant) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.epoch != a.epoch && a.epoch != 0 {
		for _, e := range a.entries {
			a.giveUp(e, wantNone)
		}
	}
	a.epoch = r.epoch
	for i, e := range x.entries {
		switch v := r.verdicts[i]; {
		case v.outcome == notCharged:
			e.spent += x.items[i].spent
			if !a.owns(e.id) {
				a.redirect(e)
			}
			a.giveUp(e, wantNone)
			a.enqueue(e)
		case x.epoch == 0 && e.intent == wantMore: // the first report only learns the epoch
			a.enqueue(e)
		case v.outcome == ended && e.spent == 0 && e.held == 0:
			a.remove(e)
		case v.outcome != granted:
			a.giveUp(e, wantNone)
		case e.intent == wantMore:
			e.left += v.more
			e.learn(v.level, x.sent, now)
		}
	}
	for _, id := range r.recalls {
		if e := a.entries[id]; e != nil {
			a.giveUp(e, wantNone)
		}
	}
	for _, c := range r.corrections {
		if e := a.entries[c.id]; e != nil {
			e.learn(c.level, x.sent, now)
		}
	}
	if len(r.recalls) < maxItems { // otherwise more allowances may be recalled
		a.termEnd = x.sent + bucket.Instant(term)
	}
}

// learn records a level that the owner has read between sent and now.
func (e *entry) learn(v level, sent, now bucket.Instant) {
	if int(v.which) >= len(e.terms.Floors) {
		return
	}
	e.which = v.which
	e.spendUntil = sent + bucket.Instant(v.spendable)
	if l := e.limit(); l.Algorithm == bucket.TokenBucket {
		e.level = bucket.StateFrom(l, bucket.Decision{Remaining: v.remaining, ResetAfter: v.resetAfter}, now)
	} else {
		e.level = bucket.State{Tokens: v.remaining, Last: now + bucket.Instant(v.resetAfter)}
	}
	e.level.Tokens -= int64(e.spent + e.held)
}

// abandon drops all allowances of an owner that is gone. The next owners get the usage that it has not
// confirmed.
func (a *account) abandon(x *exchange) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, e := range x.entries {
		e.spent += x.items[i].spent
	}
	for _, e := range a.entries {
		a.redirect(e)
		a.remove(e)
	}
	a.queue = nil
	a.epoch = 0
}

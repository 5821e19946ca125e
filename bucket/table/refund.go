package table

import (
	"cmp"

	"github.com/drossel-dev/drossel/bucket"
)

// Refund gives tokens back that were taken just now: RefundTaken says when.
func (t *Table) Refund(part int, id bucket.ID, g *Group, now bucket.Instant, tokens int64, each ...int64) (d bucket.Decision, which int, err error) {
	return t.RefundTaken(part, id, g, now, now, tokens, each...)
}

// RefundTaken gives tokens back, 0 to bucket.MaxTokens, to every limit of group g at now, or as many as each says, that were taken at an
// instant, as bucket.Group.RefundTaken does: what one bucket would have now, had they never been taken, and nothing that is lent. An instant that
// is too early gives back less, one at now or later is that of a request which has ended at once. It answers what a look at one token would
// afterwards. The error is ErrClosed, an OtherLimits, ErrFull or nil.
func (t *Table) RefundTaken(
	part int, id bucket.ID, g *Group, now, taken bucket.Instant, tokens int64, each ...int64,
) (d bucket.Decision, which int, err error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := cmp.Or(t.enter(p, now), p.rightful(id, g)); err != nil {
		return d, 0, err
	}
	return t.refundCheck(p, id, g, now, taken, tokens, each)
}

// refundCheck refunds a check. Other windows of its limits keep the cost of an earlier check: they may
// have begun after it, with less of it or none.
func (t *Table) refundCheck(
	p *partition, id bucket.ID, g *Group, now, taken bucket.Instant, tokens int64, each []int64,
) (d bucket.Decision, which int, err error) {
	return t.refund(p, id, g, now, taken, tokens, each, (*Group).overrules, taken >= now)
}

// refund returns tokens. keeps reports whether the slot's limits stay. With inactiveToo, the inactive
// limits get the tokens back as well.
func (t *Table) refund(
	p *partition, id bucket.ID, g *Group, now, taken bucket.Instant, tokens int64, each []int64,
	keeps func(old, g *Group) bool, inactiveToo bool,
) (d bucket.Decision, which int, err error) {
	w, of, err := t.findFor(p, id, g, now, keeps)
	if err != nil {
		return d, 0, err
	}
	var room [MaxStates]bucket.State
	if w == nil { // nothing counts as taken
		s := t.start(p, g, &room, now)
		d, which = s.Look(now, 1)
		s.Drop()
		return d, which, nil
	}
	t.refill(p, w, of, now)
	if in := t.tidyInactive(p, w, now); in != nil && inactiveToo {
		in.FollowRefund(g.limits, allOf(g, tokens, each), now, taken)
	}
	past := t.pastFor(p, w, of, now, taken)
	s := t.take(p, w, of, &room)
	out := p.lent(w)
	if p.loss.reserved {
		out = max(out, of.reserve)
	}
	if !of.IsLike(g) { // nothing comes back to the limits that g lacks
		each = allOf(g, tokens, each)
	}
	refund := func() {
		if costs := of.costs(g, each); past != nil {
			s.RefundTaken(now, taken, out, tokens, costs, &past.Past)
			t.countPast(past)
		} else {
			s.RefundTaken(now, taken, out, tokens, costs, nil)
		}
	}
	if w[2]&(hotFlag|heldFlag) != 0 {
		p.ledger(w).Refund(&s, now, out, refund)
	} else {
		refund()
	}
	d, which = s.Look(now, 1)
	put(w, s.States)
	p.touch(w)
	return d, of.place(g, which), nil
}

package lease

import "github.com/drossel-dev/drossel/bucket"

// earlyRefunds have overtaken the reports of their checks, and so have found no usage to return. They are
// not replicated or handed off: losing them only denies early.
type earlyRefunds struct {
	tokens  []int64        // per limit
	expires bucket.Instant // by then, those reports have arrived or their leases have expired
}

// RefundOnReport refunds tokens to limit j as soon as leases report them as spent. Call it for the part of a
// refund that has found no usage, although its tokens cannot have refilled.
func (l *Ledger) RefundOnReport(g *bucket.Group, now bucket.Instant, j int, tokens int64) {
	if l.early == nil || l.early.expires <= now || len(l.early.tokens) != len(g.States) {
		l.early = &earlyRefunds{tokens: make([]int64, len(g.States))}
	}
	l.early.tokens[j] = min(l.early.tokens[j]+tokens, l.Lent())
	l.early.expires = now + ownerTTL(TTL)
}

// applyEarlyRefunds follows a report of spent tokens.
func (l *Ledger) applyEarlyRefunds(g *bucket.Group, now bucket.Instant, spent int64) {
	if l.early == nil || l.early.expires <= now || len(l.early.tokens) != len(g.States) {
		return
	}
	for j, waiting := range l.early.tokens {
		if tokens := min(waiting, spent); tokens > 0 {
			l.early.tokens[j] -= tokens
			g.RefundOne(j, tokens, l.OutOf(j))
		}
	}
}

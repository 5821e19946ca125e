package allowance

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/table"
)

// A ledger has the promises of an owner. It is safe for concurrent use.
//
// Lock order: session.serving, a partition of the ledger, and then a partition of the table, mu or the
// lock of standing.
type ledger struct {
	env
	table     *table.Table
	maxShares int64
	// notify asks a node to return the allowance of a key. It does not block, and may fail.
	notify func(node string, id bucket.ID)
	// withholds, if not nil, reports whether a key must get no allowance.
	withholds func(part int, id bucket.ID, g *table.Group, now bucket.Instant) bool
	// hasPauses, if not nil, reports whether any key may be paused.
	hasPauses func(now bucket.Instant) bool

	standing registry
	parts    []partition
	shares   atomic.Int64
	epochs   atomic.Uint64
	draining atomic.Bool
	wake     clock.Wake // a recall has begun

	// Timeouts counts the operations that could not wait for the end of a recall, and Denials those of
	// them that were denied only because of promised tokens.
	Timeouts, Denials atomic.Uint64

	mu       sync.Mutex
	sessions map[string]*session // by process
}

// env is the part of cluster.Cluster that a ledger uses.
type env interface {
	Now() bucket.Instant
	Elapsed() time.Duration
	PartitionOf(bucket.ID) int
	MayDecide(partition int, now bucket.Instant) bool
}

// A partition has the promises for the keys of one partition of the table. Its lock is held around every
// operation that can lower a level.
type partition struct {
	sync.Mutex
	standingPartition
	promises  map[bucket.ID]*promise
	hints     *[16]hint
	suspended int         // while positive, nothing is granted
	outdated  atomic.Bool // its levels may have fallen, so its allowances are to be recalled
}

// A hint remembers how a key was last used, to avoid grants that would be recalled at once. Another key
// may overwrite it.
type hint struct {
	key           uint64
	group         *table.Group // not pinned
	excludedUntil time.Duration
}

func (ps *partition) hintFor(id bucket.ID) *hint {
	if ps.hints == nil {
		ps.hints = new([16]hint)
	}
	h := &ps.hints[id.Hi%uint64(len(ps.hints))]
	if h.key != id.Lo {
		*h = hint{key: id.Lo}
	}
	return h
}

// A promise has the allowances of one key. It exists while it has a share.
type promise struct {
	terms     Terms // its group is pinned
	shares    []share
	budget    int64
	out       int64          // the tokens of all shares
	chargedAt bucket.Instant // when the bucket was last charged
	recalling bool
	notified  bool          // all holders were sent a notice of the recall
	returned  chan struct{} // closed when the recall needs no more waiting; nil unless somebody waits
}

// A share is the allowance of one holder.
type share struct {
	session *session
	// The level that was last sent to the holder:
	told   int64          // its remaining tokens
	toldAt bucket.Instant // when it was sent
	which  uint8          // the index of its limit
	tokens uint8          // left, held, or spent and not yet reported
}

func (p *promise) indexOf(s *session) int {
	return slices.IndexFunc(p.shares, func(x share) bool { return x.session == s })
}

func (p *promise) resize(i int, tokens uint8) {
	p.out += int64(tokens) - int64(p.shares[i].tokens)
	p.shares[i].tokens = tokens
}

// dateOf returns the time as of which an item is charged, so that its tokens refill from when they were
// spent. That is never before another charge, whose refill would count twice. p may be nil.
func (p *promise) dateOf(x item, now bucket.Instant) bucket.Instant {
	if p == nil || p.recalling { // chargedAt may be outdated
		return now
	}
	return max(now-bucket.Instant(x.age)*bucket.Instant(time.Millisecond), p.chargedAt)
}

// isAwaited reports whether some holder can be expected to answer a recall.
func (p *promise) isAwaited() bool {
	return slices.ContainsFunc(p.shares, func(x share) bool { return !x.session.overdue.Load() })
}

// releaseWaiters ends the wait for a recall once no holder is expected to answer it.
func (p *promise) releaseWaiters() {
	if p.returned != nil && !p.isAwaited() {
		close(p.returned)
		p.returned = nil
	}
}

// The methods below need the lock of the key's partition.

// measure returns the lowest level of a key. room is the number of tokens above the nearest floor (rule 3),
// and is negative if the terms no longer apply.
func (l *ledger) measure(part int, id bucket.ID, t Terms, now bucket.Instant) (v level, room int64) {
	d, which, err := l.table.Peek(part, id, t.Group, now, 0)
	if err != nil {
		return v, -1
	}
	room = d.Remaining - t.Floors[which]
	for i, floor := range t.Floors {
		// A limit with more tokens can still be closer to its floor, but only if it has one.
		if i != which && floor > 0 {
			var costs [table.MaxStates]int64
			costs[i] = 1 // only this limit has a cost, so it is the one that answers
			other, _, _ := l.table.Peek(part, id, t.Group, now, 1, costs[:len(t.Floors)]...)
			room = min(room, other.Remaining-floor)
		}
	}
	return level{which: uint8(which), remaining: d.Remaining, resetAfter: d.ResetAfter}, room
}

// tell completes a level that is about to be sent to the holder of a share, and records it in the share.
func (l *ledger) tell(x *share, t Terms, v level, now bucket.Instant) level {
	x.told = v.remaining
	x.toldAt = now
	x.which = v.which
	unix := int64(now) + l.table.Wall()
	v.spendable = t.spendableFor(unix)
	if limit := &t.Group.Limits()[v.which]; v.resetAfter == 0 && limit.Algorithm != bucket.TokenBucket {
		v.resetAfter = time.Duration(limit.WindowAt(unix).End - unix) // an unused window reports no end
	}
	return v
}

// observe recalls the allowances of a key that nears its floor. Otherwise it queues a correction for the
// holders that would answer with too high a level. v is the level after cost was charged. informed is the
// holder that learns v anyway, or nil.
func (l *ledger) observe(id bucket.ID, p *promise, v level, room, cost int64, informed *session, now bucket.Instant) {
	if cost > 0 {
		p.chargedAt = now
	}
	if room < recallBudgets*p.budget { // rule 3
		l.recall(id, p)
		return
	}
	for i := range p.shares {
		if x := &p.shares[i]; cost > 0 && x.session != informed && p.misleads(x, v, now) {
			x.told = v.remaining
			x.toldAt = now
			l.mu.Lock()
			x.session.misinformed[id] = struct{}{}
			l.mu.Unlock()
		}
	}
}

// misleads reports whether a holder must learn of a charge that has left the level v. Otherwise remaining
// could rise between requests that are a second apart, or lag by more than the budget.
func (p *promise) misleads(x *share, v level, now bucket.Instant) bool {
	limit := &p.terms.Group.Limits()[v.which]
	if x.which != v.which { // another limit is the lowest now
		return true
	}
	if limit.Algorithm != bucket.TokenBucket {
		return x.told-v.remaining > 1 // its next admission costs at least one token
	}
	soon := bucket.State{Tokens: v.remaining, Last: now}
	soon.Refill(limit, now+bucket.Instant(freshFor))
	if soon.Tokens < limit.Burst { // the next such request would see the charge
		return true
	}
	known := bucket.State{Tokens: x.told, Last: x.toldAt}
	known.Refill(limit, now)
	return known.Tokens-v.remaining > p.budget
}

// maxNotices bounds the recalls of which a holder is notified one by one. Replies carry all of them.
const maxNotices = 64

// recall asks all holders of a key to return their allowances.
func (l *ledger) recall(id bucket.ID, p *promise) {
	if p.recalling {
		return
	}
	p.recalling = true
	p.notified = true
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, x := range p.shares {
		s := x.session
		if len(s.owed)+len(s.voided) == 0 {
			s.owedSince = l.Elapsed()
		}
		s.owed[id] = struct{}{}
		if len(s.owed) <= maxNotices {
			l.notify(s.node, id)
		} else {
			p.notified = false
		}
	}
	l.wake.Send()
}

// expedite sends the notices that recall has omitted, so that no check waits behind a recall of many keys.
func (l *ledger) expedite(id bucket.ID, p *promise) {
	if p.notified {
		return
	}
	p.notified = true
	for _, x := range p.shares {
		l.notify(x.session.node, id)
	}
}

// recallAndWatch starts a recall, and returns a channel that is closed when the recall has ended. The
// channel is nil if only overdue holders are left.
func (l *ledger) recallAndWatch(id bucket.ID, p *promise) <-chan struct{} {
	l.recall(id, p)
	if !p.isAwaited() {
		return nil
	}
	if p.returned == nil {
		p.returned = make(chan struct{})
	}
	return p.returned
}

// endShare ends the allowance of one holder.
func (l *ledger) endShare(ps *partition, id bucket.ID, p *promise, i int) {
	s := p.shares[i].session
	p.resize(i, 0)
	p.shares = slices.Delete(p.shares, i, i+1)
	s.shares--
	l.shares.Add(-1)
	l.mu.Lock()
	delete(s.owed, id)
	delete(s.misinformed, id)
	l.mu.Unlock()
	p.releaseWaiters()
	if len(p.shares) == 0 {
		delete(ps.promises, id)
		p.terms.Group.Release()
	}
}

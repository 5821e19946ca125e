package lease

import (
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A Ledger is the owner's account of the outstanding tokens of one group, which are its leases and
// holds. A leased token is taken from all limits at once. The ledger and the group's states change
// together: the caller passes the same states to every method, and must not refill them in any
// other way while tokens are outstanding.
//
// Leasing is escrow. A grant moves tokens from the bucket into a lease, where they are outstanding.
// They leave it in one of three ways: a report marks them as spent, a return puts them back, or the
// lease expires and they burn. To burn is to be written off: the tokens may have been spent, so the
// bucket does not get them back.
//
// # Invariants
//
// Each holds for every limit, where C and R are its burst and rate, b is its level, and O its
// outstanding tokens. Tests refer to them as I1 to I10.
//
//  1. b + O <= C at all times. The bucket refills only up to C - O.
//  2. A token is in one place: the bucket, one live lease, a hold, or spent.
//  3. A holder spends only its balance, and only before its deadline.
//  4. The holder numbers requests, and the owner numbers leases. While a lease lives, a duplicate
//     request gets the same answer, and an older one gets none. A request that does not name the lease
//     in the ledger opens a new one, and the old one burns. A holder accepts only the answer to its
//     pending request, and first drops its balance if that names another lease.
//  5. A return is a lease's last message: no tokens are held, and no request is pending.
//  6. A lease expires at the holder first, whatever the delay: see ownerTTL.
//  7. Lease IDs carry an epoch, for fencing. A holder ignores an epoch below the highest it has seen.
//  8. At most C/4 is leased, unless a limit was just lowered. Sizing ensures this, and the proof
//     does not need it.
//  9. A report is final: reported tokens never return to a holder, and corrections are idempotent
//     settlements at the owner. Tokens held for an undecided check are not reported, and are committed
//     before the deadline or not at all.
//  10. No lease or hold crosses a window boundary (see [HoldLife]), and no lease crosses the point at
//     which a quota starts to count overage.
//
// # Why leases never over-admit
//
// Let e be the tokens that can be spent right now, anywhere: b plus the holders' real balances. Those
// are at most O, because spending is reported late. Grants, returns, reports and burns never raise e,
// and spending lowers it by the amount spent. Only refill raises it, by at most R per second, and
// invariant 1 keeps it at or below C. So an interval of length t admits at most C + R·t, whichever
// messages are lost, delayed, duplicated or reordered. The lifetime of a lease is not in this bound.
//
// # Rejected alternatives
//
// If the bucket refilled up to C regardless of O, it and the holders could together admit more than
// a burst. If holders chose lease IDs, a duplicate request could reopen a closed lease. If a restarted
// holder took over its former entry, its old process could spend the same tokens.
type Ledger struct {
	// Last is the ID of the newest lease. Initialize it to a value that no earlier ledger of the
	// group has exceeded.
	Last ID

	outstanding int64 // sum of all entries and holds
	burned      int64
	entries     []entry
	holds       []hold
	settled     []settlement
	early       *earlyRefunds  // or nil
	nextExpiry  bucket.Instant // nothing expires before this; meaningless without entries or holds
}

// An entry is the lease of one incarnation of a holder. After a restart, the old one expires normally.
type entry struct {
	holder  string
	lease   ID
	number  Number // of the last answered request
	answer  Answer // to that request, for retries
	left    int64  // granted and not reported as spent; an upper bound on the holder's balance
	spent   int64  // as last reported
	under   []int64
	expires bucket.Instant // when left is written off
}

// Reset makes l an empty ledger that reuses the memory of its holds.
func (l *Ledger) Reset() { *l = Ledger{holds: l.holds[:0]} }

// Out returns the outstanding tokens, an upper bound on what holders can still spend.
func (l *Ledger) Out() int64 { return l.outstanding }

// Burned returns the total of tokens that were written off, because they were neither reported as
// spent nor returned in time.
func (l *Ledger) Burned() int64 { return l.burned }

// Idle reports whether the ledger has no leases, holds or unexpired settlements at now.
func (l *Ledger) Idle(now bucket.Instant) bool {
	return len(l.entries) == 0 && len(l.holds) == 0 && !l.hasSettlements(now)
}

// Held returns an upper bound on the tokens that a holder has.
func (l *Ledger) Held(holder string) (tokens int64) {
	for i := range l.entries {
		if e := &l.entries[i]; e.holder == holder {
			tokens += e.left
		}
	}
	return tokens
}

// Refill advances every state to now, up to its burst minus the outstanding tokens. It never lowers
// a level.
//
// Leases and holds that have expired in the meantime are removed at their instant of expiry.
// Removing them first would credit refill for a period in which their tokens could still be spent.
func (l *Ledger) Refill(g *bucket.Group, now bucket.Instant) {
	for len(l.entries)+len(l.holds) > 0 && l.nextExpiry <= now {
		if l.nextExpiry = l.earliestExpiry(); l.nextExpiry <= now {
			l.fill(g, l.nextExpiry)
			l.expire(g, l.nextExpiry)
		}
	}
	l.fill(g, now)
}

// fill refills the states to now, without expiring anything.
func (l *Ledger) fill(g *bucket.Group, now bucket.Instant) {
	if len(l.holds) == 0 {
		g.Refill(now, l.outstanding)
		return
	}
	for j := range g.States {
		g.RefillOne(j, now, l.OutOf(j))
	}
}

func (l *Ledger) earliestExpiry() bucket.Instant {
	at := bucket.Instant(math.MaxInt64)
	for i := range l.entries {
		at = min(at, l.entries[i].expires)
	}
	for i := range l.holds {
		at = min(at, l.holds[i].expires)
	}
	return at
}

// noteExpiry updates nextExpiry for a new or extended lease or hold.
func (l *Ledger) noteExpiry(at bucket.Instant) {
	if len(l.entries)+len(l.holds) == 1 {
		l.nextExpiry = at
	}
	l.nextExpiry = min(l.nextExpiry, at)
}

// expire writes off the leases and holds that are due by now. Their tokens may have been spent, so
// they never return to the bucket.
func (l *Ledger) expire(g *bucket.Group, now bucket.Instant) {
	for i := len(l.entries) - 1; i >= 0; i-- {
		if l.entries[i].expires <= now {
			l.closeEntry(i)
		}
	}
	for i := len(l.holds) - 1; i >= 0; i-- {
		if l.holds[i].expires <= now {
			l.burned += l.holds[i].cost
			l.commitHold(g, now, i)
		}
	}
}

// closeEntry removes lease i, and writes off its remaining tokens.
func (l *Ledger) closeEntry(i int) {
	l.outstanding -= l.entries[i].left
	l.burned += l.entries[i].left
	last := len(l.entries) - 1
	l.entries[i] = l.entries[last]
	l.entries[last] = entry{}
	l.entries = l.entries[:last]
	if last == 0 {
		l.early = nil
	}
}

func (l *Ledger) find(holder string, incarnation uint64) int {
	for i := range l.entries { // by index, because there may be thousands of large entries
		if e := &l.entries[i]; e.number.Incarnation == incarnation && e.holder == holder {
			return i
		}
	}
	return -1
}

func (l *Ledger) findLease(holder string, id ID) int {
	return slices.IndexFunc(l.entries, func(e entry) bool { return e.holder == holder && e.lease == id })
}

// Request applies a holder's request and returns the answer, with only Number, Lease, Tokens and
// TTL set. It returns false if there is no answer, because the request is stale or closes the
// lease.
//
// After applying the report, Request calls size for the number of tokens to grant, and caps that at
// what every limit has. The lease lives for ttl.
//
// Requests may be delayed, duplicated or reordered. A duplicate gets the same answer, and an older
// request gets none.
func (l *Ledger) Request(
	g *bucket.Group, now bucket.Instant, holder string, r Request, ttl time.Duration, size func() int64,
) (*Answer, bool) {
	l.Refill(g, now)
	if r.Close {
		if i := l.findLease(holder, r.Lease); i >= 0 {
			l.applyReturn(g, now, i, r)
		}
		return nil, false
	}
	i := l.find(holder, r.Number.Incarnation)
	if i >= 0 {
		e := &l.entries[i]
		switch {
		case r.Number == e.number:
			return &e.answer, true
		case r.Number.before(e.number):
			return nil, false
		case r.Lease == e.lease:
			l.applyReport(g, now, e, r)
		default: // the holder has lost this lease, or never received it
			l.closeEntry(i)
			i = -1
		}
	}
	tokens := g.Lendable(size())
	if i < 0 {
		if tokens == 0 {
			return &Answer{Number: r.Number}, true
		}
		l.Last.Number++
		if l.Last == r.Lease { // a client may outlive a restart of all nodes, after which IDs repeat
			l.Last.Number = r.Lease.Number + 1
		}
		i = len(l.entries)
		l.entries = append(l.entries, entry{holder: holder, lease: l.Last})
	}
	g.Lend(tokens)
	e := &l.entries[i]
	e.left += tokens
	l.outstanding += tokens
	e.expires = max(e.expires, now+ownerTTL(ttl))
	l.noteExpiry(e.expires)
	e.number = r.Number
	e.answer = Answer{Number: r.Number, Lease: e.lease, Tokens: tokens, TTL: ttl}
	return &e.answer, true
}

// ownerTTL returns how long the owner keeps a lease with the given ttl, from when it answers. The holder
// counts from when it first sent the request, so the lease expires there first, even with a slow clock.
func ownerTTL(ttl time.Duration) bucket.Instant { return bucket.Instant(ttl + ttl/driftDivisor) }

// driftDivisor allows for clock drift: the owner keeps a lease for 1/32 (3.1%) longer than its TTL.
// Two clocks that are each off by 1% differ by at most 2.1%.
const driftDivisor = 32

// applyReport subtracts reported spending from a lease. Reports are cumulative, so a duplicate or
// late one has no effect.
func (l *Ledger) applyReport(g *bucket.Group, now bucket.Instant, e *entry, r Request) {
	spent := r.Spent - e.spent
	if spent <= 0 {
		return
	}
	spent = min(spent, e.left) // never trust a report of more than was granted
	e.left -= spent
	l.outstanding -= spent
	e.spent = r.Spent
	defer l.applyEarlyRefunds(g, now, spent)
	for j := range min(len(r.Under), len(g.States)) {
		if e.under == nil {
			e.under = make([]int64, len(g.States))
		}
		if under := r.Under[j] - e.under[j]; under > 0 {
			l.restore(g, now, j, min(under, spent))
			e.under[j] = r.Under[j]
		}
	}
}

// applyReturn closes lease i and returns its balance to the bucket. It never returns more than was
// outstanding.
func (l *Ledger) applyReturn(g *bucket.Group, now bucket.Instant, i int, r Request) {
	e := &l.entries[i]
	l.applyReport(g, now, e, r)
	if returned := r.Left; returned > 0 && returned <= e.left {
		e.left -= returned
		l.outstanding -= returned
		for j := range g.States {
			l.restore(g, now, j, returned)
		}
	}
	l.closeEntry(i)
}

// restore returns leased tokens to limit j. If the limit has since changed to an algorithm that
// cannot be leased, the tokens stay consumed.
func (l *Ledger) restore(g *bucket.Group, now bucket.Instant, j int, tokens int64) {
	if g.Limits[j].Algorithm.Lends() {
		g.Restore(j, tokens, now)
	}
}

// Rearrange follows a call of bucket.Group.Rearranged with the same from. Existing holds do not
// count against an added limit, but existing leases do.
func (l *Ledger) Rearrange(from []int) {
	l.early = nil
	for i := range l.entries {
		if e := &l.entries[i]; e.under != nil {
			e.under = rearranged(e.under, from)
		}
	}
	for i := range l.holds {
		l.holds[i].costs = rearranged(l.holds[i].costs, from)
	}
}

func rearranged(tokens []int64, from []int) []int64 {
	out := make([]int64, len(from))
	for j, i := range from {
		if i >= 0 {
			out[j] = tokens[i]
		}
	}
	return out
}

// Adopt is bucket.Group.Adopt for a group with a ledger. Outstanding tokens count as usage until
// they are returned. If a limit changes its algorithm or window, all holds are committed, and
// leased tokens are added on top of its capped usage, so that their return does not undercut the
// cap.
func (l *Ledger) Adopt(g *bucket.Group, limits []bucket.Limit, now bucket.Instant) {
	l.Refill(g, now)
	for j := range limits {
		if !g.Limits[j].IsKindOf(&limits[j]) {
			for len(l.holds) > 0 {
				l.burned += l.holds[0].cost
				l.commitHold(g, now, 0)
			}
		}
	}
	beyondCap := l.lentBeyondCap(g, limits, now)
	g.Adopt(limits, now)
	if beyondCap != nil {
		g.Charge(now, 0, beyondCap)
	}
	l.Cap(g)
}

// lentBeyondCap returns how many leased tokens each limit would forget when a change of algorithm
// or window caps its usage. It returns nil if no limit changes that way.
func (l *Ledger) lentBeyondCap(g *bucket.Group, limits []bucket.Limit, now bucket.Instant) (beyond []int64) {
	for j := range limits {
		if l.Lent() == 0 || g.Limits[j].IsKindOf(&limits[j]) || !limits[j].Algorithm.Lends() {
			continue
		}
		if beyond == nil {
			beyond = make([]int64, len(limits))
		}
		beyond[j] = min(l.Lent(), max(g.Usage(now)[j]-limits[j].Capacity(), 0))
	}
	return beyond
}

// orphanID is an epoch that no owner reaches, and an incarnation that no holder reaches.
const orphanID = math.MaxUint64

// orphan returns an entry that no request can refer to, so it lasts until it expires.
func orphan(tokens int64, expires bucket.Instant) entry {
	return entry{lease: ID{Epoch: orphanID}, number: Number{Incarnation: orphanID}, left: tokens, expires: expires}
}

// Reserve counts tokens as outstanding until the given instant, without a holder. They stand for
// leases that a failed owner may have granted after its last replication. Reserve changes no level,
// and only limits refill. The tokens are burned at the end. It does nothing unless tokens is
// positive.
func (l *Ledger) Reserve(tokens int64, until bucket.Instant) {
	if tokens <= 0 {
		return
	}
	l.entries = append(l.entries, orphan(tokens, until))
	l.outstanding += tokens
	l.noteExpiry(until)
}

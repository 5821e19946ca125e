package ownership

import (
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/base/slack"
)

// This file keeps extended leases safe, whatever their length. It implements rules 13 to 17 of
// DESIGN.md.

// An extendedBeat is a Heartbeat that asks for a longer lease.
type extendedBeat struct {
	*Heartbeat
	leaseTerms
}

// leaseTerms is what an extendedBeat adds. A plain Heartbeat has the zero value.
type leaseTerms struct {
	extended  bool          // the sender may have an extended lease
	extension time.Duration // added to the lease timeout
	basis     uint64        // the sender uses no extension of a heartbeat before this one
	slack     time.Duration // the part of the sender's slack that is due to its own lag
	yields    bool          // the sender is short of CPU, and wants no partitions

	isCalm bool          // the sender agrees to a quiet cluster
	quiet  time.Duration // the part of extension that is no sign of load

	acksMayWait bool // voters may acknowledge with their next heartbeat; only a calm sender sets it
}

// forLoad returns the part of the extension that shows the sender to be busy (The quiet lease, 4).
func (t leaseTerms) forLoad() time.Duration { return t.extension - t.quiet }

// ownLease is the holder's side of extended leases.
type ownLease struct {
	// These are the ends of the last extended leases that this node has asked for: because it was
	// busy, and because the cluster was quiet.
	busyUntil, quietUntil bucket.Instant
	basis                 uint64 // the heartbeat on which its authority rests
}

// ask returns the terms for a heartbeat, given the extension that the load calls for.
func (l *ownLease) ask(now bucket.Instant, leaseTimeout, wanted time.Duration, isQuiet bool) leaseTerms {
	if wanted > 0 {
		l.busyUntil = max(l.busyUntil, now+bucket.Instant(leaseTimeout+wanted))
	}
	if isQuiet {
		l.quietUntil = max(l.quietUntil, now+bucket.Instant(leaseTimeout+quietExtension))
	}
	until := max(l.busyUntil, l.quietUntil)
	// No extended lease was ever asked for, or the last has ended: a plain heartbeat will do.
	if until == 0 || now >= until {
		return leaseTerms{}
	}
	// Rule 15: a shorter lease would hide an earlier one from a voter that has restarted.
	extension := extensionUntil(until, now, leaseTimeout)
	quiet := extension - extensionUntil(l.busyUntil, now, leaseTimeout)
	return leaseTerms{extended: true, extension: extension, basis: l.basis, quiet: quiet}
}

// extensionUntil returns the extension of a lease that starts now, and ends no earlier than until.
func extensionUntil(until, now bucket.Instant, leaseTimeout time.Duration) time.Duration {
	return min(max(0, time.Duration(until-now)-leaseTimeout), slack.Max)
}

// extensionOf returns the extension that acknowledgements of b grant.
func (l *ownLease) extensionOf(b *sentBeat) time.Duration {
	if b.seq < l.basis { // rule 13: voters may have forgotten it, and changed the list twice
		return 0
	}
	return b.extension
}

// grantedLeases is the voter's side of extended leases.
type grantedLeases struct {
	current map[Member]grantedLease // granted under the current list
	earlier map[Member]grantedLease // granted under earlier lists
	// withheld has the members whose removal waits for their lease, and until when they get no
	// extension.
	withheld map[string]bucket.Instant

	// heardFrom has the nodes that have sent a heartbeat to this process. It is nil once no lease from
	// before a restart can be unknown.
	heardFrom      map[string]bool
	inheritedUntil bucket.Instant // when the leases of their first heartbeats end
}

// A grantedLease covers all extended leases that this node has granted to one member.
type grantedLease struct {
	seq   uint64 // of the latest heartbeat
	until bucket.Instant
}

func (l grantedLease) union(other grantedLease) grantedLease {
	return grantedLease{max(l.seq, other.seq), max(l.until, other.until)}
}

func newGrantedLeases(now bucket.Instant) grantedLeases {
	return grantedLeases{
		current:        make(map[Member]grantedLease),
		earlier:        make(map[Member]grantedLease),
		withheld:       make(map[string]bucket.Instant),
		heardFrom:      make(map[string]bool),
		inheritedUntil: now - 1,
	}
}

// observe learns from a heartbeat which leases its sender may still use.
func (g *grantedLeases) observe(now bucket.Instant, who Member, hb extendedBeat, leaseTimeout time.Duration) {
	if g.heardFrom != nil && !g.heardFrom[who.ID] {
		g.heardFrom[who.ID] = true
		// Rule 15: this lease outlasts any that the sender was granted before this node's restart.
		if hb.extended {
			g.inheritedUntil = max(g.inheritedUntil, now+withDrift(leaseTimeout+hb.extension))
		}
	}
	g.release(who, hb)
}

// release forgets the leases that the sender of a heartbeat no longer uses.
func (g *grantedLeases) release(who Member, hb extendedBeat) {
	basis := hb.basis
	// A sender without claims uses no earlier lease, so the heartbeat is its own basis (rule 13).
	if len(hb.Claims) == 0 {
		basis = hb.Seq
	}
	for _, leases := range [...]map[Member]grantedLease{g.current, g.earlier} {
		if l, ok := leases[who]; ok && l.seq < basis {
			delete(leases, who)
		}
	}
}

// grant records the lease that a heartbeat asks for. It reports false if the heartbeat must not be
// acknowledged.
func (g *grantedLeases) grant(now bucket.Instant, who Member, hb extendedBeat, leaseTimeout time.Duration) bool {
	// Only an extended lease under which partitions are decided has to be remembered.
	if hb.extension == 0 || len(hb.Claims) == 0 {
		return true
	}
	if now < g.withheld[who.ID] { // rule 14: otherwise its removal would never complete
		return false
	}
	g.current[who] = g.current[who].union(grantedLease{hb.Seq, now + withDrift(leaseTimeout+hb.extension)})
	return true
}

// listChanged records that the current leases belong to an earlier list.
func (g *grantedLeases) listChanged(now bucket.Instant) {
	for who, l := range g.current {
		g.earlier[who] = g.earlier[who].union(l)
	}
	clear(g.current)
	clear(g.withheld)
	maps.DeleteFunc(g.earlier, func(_ Member, l grantedLease) bool { return l.until < now })
}

// allowsNextList reports whether all extended leases from earlier lists and processes have ended,
// so that the list may change again (rule 13).
func (g *grantedLeases) allowsNextList(now bucket.Instant) bool {
	for _, l := range g.earlier {
		if now <= l.until {
			return false
		}
	}
	return !g.mayHaveForgotten(now)
}

// allowsRemoval reports whether a member certainly has no extended lease from this node (rule 14).
// If it has one, further extensions are withheld, so that a later attempt succeeds.
func (g *grantedLeases) allowsRemoval(now bucket.Instant, id string) bool {
	for _, leases := range [...]map[Member]grantedLease{g.current, g.earlier} {
		for who, l := range leases {
			if who.ID == id && now <= l.until {
				g.withheld[id] = l.until + bucket.Instant(slack.Max)
				return false
			}
		}
	}
	return !g.mayHaveForgotten(now)
}

// mayHaveForgotten reports whether an extended lease that this node granted before a restart may be
// valid.
func (g *grantedLeases) mayHaveForgotten(now bucket.Instant) bool {
	return g.heardFrom != nil || now <= g.inheritedUntil
}

// review ends the search for leases from before a restart, once none can be unknown (rule 16).
func (g *grantedLeases) review(now bucket.Instant, m *Machine) {
	if g.heardFrom == nil || !m.Member() {
		return
	}
	isUnheard := func(id string) bool { return id != m.self.ID && !g.heardFrom[id] }
	switch {
	case m.list.added[m.self.ID] == m.self.Incarnation: // any earlier process voted two list changes ago
		g.inheritedUntil = now - 1
	case now-m.startedAt > withDrift(m.leaseTimeout()+m.record.longestForgotten()): // all have expired
	case slices.ContainsFunc(m.list.members, isUnheard):
		return
	}
	g.heardFrom = nil
}

// unrecordedExtension is the longest extension that a node with a disk grants without a record. A brief
// delay therefore never waits for a write.
const unrecordedExtension = 2 * slack.Step

// A leaseRecord tracks Roster.Extended, which spares an idle cluster the longest wait after a restart
// (rule 17 of DESIGN.md). The zero value suits a node without a disk.
type leaseRecord struct {
	hasDisk     bool
	wasClear    bool // the roster of the previous process has no record
	isWritten   bool
	neededUntil bucket.Instant
}

// allows reports whether an extension may be granted now. It asks for the record before that is needed.
func (r *leaseRecord) allows(now bucket.Instant, leaseTimeout, extension time.Duration) bool {
	if !r.hasDisk || extension == 0 {
		return true
	}
	r.neededUntil = max(r.neededUntil, now+withDrift(leaseTimeout+extension))
	return r.isWritten || extension <= unrecordedExtension
}

// longestForgotten returns the longest extension that the previous process may have granted.
func (r *leaseRecord) longestForgotten() time.Duration {
	if r.wasClear {
		return unrecordedExtension
	}
	return slack.Max
}

// UseDisk makes long extensions wait for a record on disk (Roster.Extended). wasClear tells whether
// the previous process has left a roster without that record.
func (m *Machine) UseDisk(wasClear bool) { m.record = leaseRecord{hasDisk: true, wasClear: wasClear} }

// NeedsRecord reports whether the roster on disk must have Roster.Extended set.
func (m *Machine) NeedsRecord(now bucket.Instant) bool {
	r := &m.record
	isInherited := !r.wasClear && m.granted.mayHaveForgotten(now) // the next process must wait too
	if now < r.neededUntil || isInherited {
		return true
	}
	r.isWritten = false // the caller may remove the record
	return false
}

// Recorded reports that the write of Roster.Extended has succeeded or failed, and that no other
// roster is being written.
func (m *Machine) Recorded() { m.record.isWritten = true }

package ownership

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A sentBeat is a heartbeat that this node has sent, with the acknowledgements received so far.
type sentBeat struct {
	seq       uint64
	sent      bucket.Instant
	extension time.Duration // of the lease that it asks for
	mayWait   bool          // see leaseTerms.acksMayWait
	members   acks          // from the members of the current list
	next      acks          // from those of the pending list; its ids are nil if there is none
	claims    []HeartbeatClaim
	cache     *ownClaims // the cache that claims came from, or nil
}

// maxBeats limits how many sent heartbeats are kept. Acknowledgements of older ones are ignored.
const maxBeats = 64

// maybeHeartbeat sends a heartbeat if one is scheduled, or if beatNow asks for one.
func (m *Machine) maybeHeartbeat(now bucket.Instant) {
	if !m.joined || !m.recovered || m.superseded {
		m.beatNow = false
		return
	}
	interval, gap := m.pacing.heartbeatTimes(len(m.list.members))
	isEarly := m.beatNow && now-m.sentAt >= bucket.Instant(gap)
	if at, ok := m.timers[timer{kind: heartbeatTimer}]; ok && now < at && !isEarly {
		return
	}
	m.timers[timer{kind: heartbeatTimer}] = now + bucket.Instant(interval)
	m.beatNow, m.sentAt = false, now
	m.seq++
	b := sentBeat{seq: m.seq, sent: now, members: newAcks(m.list), next: newAcks(m.paxos.next), claims: m.claims(now)}
	b.cache = m.ownCache
	terms := m.nextLeaseTerms(now)
	b.extension, b.mayWait = terms.extension, terms.acksMayWait
	if len(m.beats) == maxBeats {
		m.beats = slices.Delete(m.beats, 0, 1)
	}
	m.beats = append(m.beats, b)
	common := Heartbeat{
		Incarnation: m.self.Incarnation, Seq: b.seq, State: m.announcedState(now), Deaf: m.isDeaf(now), Digest: m.digest(),
		QuorumLost: m.isQuorumLost(now), Lineage: m.list.lineage.digest(), Claims: b.claims,
	}
	others := m.others()
	m.sendLateAcks(others)
	messages := make([]Heartbeat, len(others))
	m.output.Send = slices.Grow(m.output.Send, len(others))
	for i, id := range others {
		messages[i] = common
		messages[i].Claims = m.claimsFor(id, b.claims)
		if terms == (leaseTerms{}) {
			m.send(id, &messages[i])
		} else {
			m.send(id, &extendedBeat{&messages[i], terms})
		}
	}
	// This node counts toward its own quorum, so it votes on its heartbeat like any other member.
	own := extendedBeat{&common, terms}
	m.granted.release(m.self, own)
	if !m.canVote(now) {
		return
	}
	if refused, ok := m.vote(now, m.self, own); ok {
		sent := &m.beats[len(m.beats)-1]
		sent.add(m.self.ID, refused)
		m.countAcks(now, sent)
	}
}

// vote votes on a heartbeat, and returns the claims that it refuses. ok is false if it grants no
// lease at all.
func (m *Machine) vote(now bucket.Instant, who Member, hb extendedBeat) (refused []PartitionClaim, ok bool) {
	// Rule 17: without the record, this node would not wait long enough after a restart.
	if !m.record.allows(now, m.leaseTimeout(), hb.extension) {
		return nil, false
	}
	if !m.granted.grant(now, who, hb, m.leaseTimeout()) {
		return nil, false
	}
	unknownUntil := m.listNewUntil
	// Rule 16: another node may have an extended lease that this one has forgotten.
	if m.granted.mayHaveForgotten(now) {
		unknownUntil = max(unknownUntil, now)
	}
	return m.voter.vote(now, unknownUntil, who, hb.Claims, m.leaseTimeout()+hb.extension), true
}

// claims returns the claims for a heartbeat: all partitions that this node holds and has not
// frozen.
func (m *Machine) claims(now bucket.Instant) []HeartbeatClaim {
	if m.ownCacheValid(now) {
		return m.ownCache.claims
	}
	var named []HeartbeatClaim
	for part := range m.parts {
		if h := m.parts[part].held; h != nil && !h.frozen {
			n := HeartbeatClaim{Partition: part, Term: h.claim.Term, Live: now < h.authority.at()}
			// Name the previous owner for as long as some voters may not know of the handover.
			if !h.open || now-h.since < m.pacing.timeout(m.leaseTimeout()) {
				n.From = h.from
			}
			named = append(named, n)
		}
	}
	m.ownCache = m.cacheOwnClaims(named)
	return named
}

// claimsFor returns claims with the Elsewhere flags set for one receiver.
func (m *Machine) claimsFor(id string, claims []HeartbeatClaim) []HeartbeatClaim {
	if m.ownCache != nil && m.ownCache.byPeer[id] != nil {
		return m.ownCache.byPeer[id]
	}
	claims = slices.Clone(claims)
	if m.ownCache != nil {
		m.ownCache.byPeer[id] = claims
	}
	for i := range claims {
		r := &m.parts[claims[i].Partition].held.replica
		hasCopy := r.holder.ID != "" && m.currentMember(r.holder.ID) == r.holder // a restart loses it
		isReplica := r.holder.ID == id || r.sentTo == id
		claims[i].Elsewhere = hasCopy && !isReplica
	}
	return claims
}

// handleHeartbeat records that the sender is alive, learns its claims, and acknowledges them if it
// can.
func (m *Machine) handleHeartbeat(now bucket.Instant, from string, hb extendedBeat) {
	who := Member{from, hb.Incarnation}
	m.granted.observe(now, who, hb, m.leaseTimeout())
	// Rule 10: a deaf sender is treated as silent. Acknowledgements do not reach it, and if this
	// node kept sending them, its loss could never be confirmed. The exception is when this node is
	// deaf too: after the loss of a quorum all survivors are, and they must keep hearing each
	// other.
	deaf := hb.Deaf && !m.isDeaf(now)
	otherLineage := !m.list.Empty() && hb.Lineage != m.list.lineage.digest()
	// A delayed heartbeat of an earlier incarnation must not overwrite the status of a later one.
	if h := m.heard[from]; who.Incarnation >= h.incarnation {
		if h.incarnation != who.Incarnation || h.state != hb.State {
			m.output.Changed = true
		}
		at := now
		if deaf || otherLineage {
			at = h.at
		}
		sharedList := hb.Digest == m.digest() || (h.sharedList && h.incarnation == who.Incarnation)
		m.heard[from] = peerStatus{
			at: at, lastSeen: now, incarnation: who.Incarnation, state: hb.State, everHeard: true,
			quorumLost: hb.QuorumLost, lineage: hb.Lineage, hasQuorum: !hb.Deaf, sharedList: sharedList,
			terms: hb.leaseTerms,
		}
		m.followYield(now, from, hb.leaseTerms)
		m.quiet.isResting = m.quiet.isResting && hb.isCalm
		if hb.forLoad() > m.pacing.slowest { // checks must not time out until the next step
			m.updatePacing(now)
		}
	}
	if otherLineage { // rule 11: its claims mean nothing in this lineage
		m.send(from, &MembershipUpdate{m.list})
		return
	}
	if deaf {
		if m.canVote(now) && m.voter.isLost(who) {
			m.send(from, &Evicted{who.Incarnation})
		}
		return
	}
	// The sender is heard directly again, so it needs no relay.
	if _, ok := m.relays[from]; ok {
		delete(m.relays, from)
		m.output.Changed = true // otherwise the routes would keep naming the relay
	}
	m.leaveSeen = m.leaveSeen || m.left && hb.Digest == m.list.digest
	if m.list.Empty() { // this node may yet join another lineage, in which the claims mean nothing
		m.send(from, &StateRequest{})
		m.deferred[from] = hb
		return
	}
	if hb.Digest != m.digest() {
		m.send(from, &MembershipUpdate{m.list})
	}
	if !m.mayBeForeign(from) { // Two foundings, 4
		m.learnClaims(now, who, hb.Heartbeat)
	}
	if !m.canVote(now) {
		m.deferred[from] = hb
		return
	}
	if m.voter.isLost(who) { // rule 4
		m.send(from, &Evicted{who.Incarnation})
		return
	}
	if hb.Digest != m.digest() { // rule 2
		m.deferred[from] = hb
		return
	}
	m.sendAck(now, who, hb)
}

// sendAck votes on a heartbeat that was sent under the same list as this node's, and replies.
func (m *Machine) sendAck(now bucket.Instant, who Member, hb extendedBeat) {
	delete(m.deferred, who.ID)
	if !m.list.Holds(who) {
		return
	}
	if refused, ok := m.vote(now, who, hb); ok {
		m.acknowledge(who.ID, &Ack{Incarnation: who.Incarnation, Seq: hb.Seq, Refused: refused}, hb.acksMayWait)
	}
}

// ackDeferred acknowledges the heartbeats that arrived before this node had the sender's list, or
// before it could vote.
func (m *Machine) ackDeferred(now bucket.Instant) {
	if len(m.deferred) == 0 || !m.canVote(now) {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(m.deferred)) {
		hb := m.deferred[id]
		who := Member{id, hb.Incarnation}
		if hb.Digest == m.digest() && !m.voter.isLost(who) {
			m.sendAck(now, who, hb)
		} else if !m.list.Has(id) && m.isAway(now, id) {
			// A former member's last heartbeat would otherwise keep HasWork true.
			delete(m.deferred, id)
		}
	}
}

// canVote reports whether this node may acknowledge heartbeats and vote on changes. It must be a
// member, and must be unable to contradict a vote from before its start (rule 9).
func (m *Machine) canVote(now bucket.Instant) bool {
	return m.joined && m.recovered && !m.inRestartWait(now)
}

// inRestartWait reports whether this node is a member that restarted less than a lease timeout ago.
// It must not vote yet, because authority that it granted before the restart may still be valid.
func (m *Machine) inRestartWait(now bucket.Instant) bool {
	return m.restarted && now-m.startedAt <= withDrift(m.leaseTimeout())
}

// handleAck counts an acknowledgement, and learns the competing claims that its refusals carry.
func (m *Machine) handleAck(now bucket.Instant, from string, a *Ack) {
	if a.Incarnation != m.self.Incarnation {
		return
	}
	i := len(m.beats) - 1 // nearly always the last
	for i >= 0 && m.beats[i].seq != a.Seq {
		i--
	}
	if i < 0 || !m.beats[i].add(from, a.Refused) {
		return
	}
	m.ackedAt[from] = now
	m.countAcks(now, &m.beats[i])
	for _, h := range a.Refused {
		m.learnClaim(now, h.Partition, h.Claim)
	}
}

// add records an acknowledgement, and reports whether its sender is a member of either list.
func (b *sentBeat) add(from string, refused []PartitionClaim) bool {
	inCurrent, inNext := b.members.add(from, refused), b.next.add(from, refused)
	return inCurrent || inNext
}

// countAcks extends authority once a quorum has acknowledged b: that of the node, and that of each
// partition whose claim a quorum has accepted. If the refusals of a claim leave too few members for
// a quorum, the node starts over as a new incarnation.
func (m *Machine) countAcks(now bucket.Instant, b *sentBeat) {
	var room [2]quorum
	quorums := b.appendQuorums(room[:0], m.self)
	until := bucket.Instant(math.MaxInt64)
	for _, q := range quorums {
		if q.acks < q.size {
			return
		}
		// Rule 1: authority counts from the sending, because the voters count from a later moment.
		until = min(until, b.sent+bucket.Instant(LeaseTimeout(q.members)))
	}
	until += bucket.Instant(m.lease.extensionOf(b))
	isUnanimous := len(b.members.refused)+len(b.next.refused) == 0
	// Rule 13: a heartbeat that prolongs the authority becomes the basis. So does one that only
	// repeats the end of the lease, as heartbeats do while the slack shrinks; otherwise voters
	// would delay the next list change until that end. This needs a vote without refusals, because
	// a refused partition still depends on the earlier heartbeat.
	if until > m.authority || (until == m.authority && isUnanimous) {
		m.lease.basis = max(m.lease.basis, b.seq)
	}
	m.pacing.acknowledged(now, b)
	// Every list change needs the vote of a sole member, so its authority need not expire.
	if b.seq == m.seq && len(b.members.ids) == 1 && b.next.ids == nil {
		m.isSole = len(m.list.members) == 1 && !m.changePending()
	}
	if b.cache != nil && b.cache == m.ownCache && isUnanimous {
		// Fast path: every partition is open and stays open.
		b.cache.until, m.authority = max(b.cache.until, until), max(m.authority, until)
		return
	}
	for _, named := range b.claims {
		h := m.parts[named.Partition].held
		// The partition may have been dropped, frozen or claimed anew since the heartbeat was sent.
		if h == nil || h.frozen || h.claim.Term != named.Term || h.claim.Incarnation != m.self.Incarnation {
			continue
		}
		acknowledged := true
		for _, q := range quorums {
			refusals := q.refused[named.Partition]
			// The members that have not refused the claim are too few for a quorum.
			if refusals > q.members-q.size {
				m.counters.Refused++
				m.renew(now, "a quorum refused one of its partition claims")
				return
			}
			acknowledged = acknowledged && q.acks-refusals-q.waiting[named.Partition] >= q.size
		}
		if acknowledged {
			m.grantAuthority(named.Partition, h, until)
		}
	}
	if until > m.authority {
		m.authority = until
		m.pauseLagging()
	}
}

// quorum summarizes how the members of one list have answered a heartbeat.
type quorum struct {
	members int // of the list
	size    int // of a quorum
	acks    int
	// Both maps count voters by partition, and are nearly always nil. A voter in refused prefers
	// another claim. A voter in waiting accepts this one once the previous owner's authority expires.
	refused, waiting map[int]int
}

// appendQuorums appends the summary for the current list and, during a change, for the pending list.
// Authority needs a quorum of both, because the change may already have been chosen (rule 8).
func (b *sentBeat) appendQuorums(all []quorum, self Member) []quorum {
	all = append(all, b.members.quorum(self))
	if b.next.ids != nil {
		all = append(all, b.next.quorum(self))
	}
	return all
}

// acks collects the acknowledgements of one heartbeat by the members of one list. It keeps a
// running count, so that an acknowledgement does not cost a pass over all members.
type acks struct {
	ids     []string // of the members, sorted
	from    []bool   // whether ids[i] has acknowledged
	count   int
	refused map[string][]PartitionClaim // by member; nearly always nil
}

func newAcks(l List) acks { return acks{ids: l.members, from: make([]bool, len(l.members))} }

// add records a member's acknowledgement, replacing any earlier one. It returns false if id is not
// a member.
func (a *acks) add(id string, refused []PartitionClaim) bool {
	i, member := slices.BinarySearch(a.ids, id)
	if !member {
		return false
	}
	if !a.from[i] {
		a.from[i] = true
		a.count++
	}
	delete(a.refused, id)
	if len(refused) > 0 {
		if a.refused == nil {
			a.refused = make(map[string][]PartitionClaim)
		}
		a.refused[id] = refused
	}
	return true
}

// quorum summarizes the acknowledgements. A refusal that carries self's own claim only puts that
// claim off, and so counts as waiting.
func (a *acks) quorum(self Member) quorum {
	q := quorum{members: len(a.ids), size: len(a.ids)/2 + 1, acks: a.count}
	for _, held := range a.refused {
		for _, h := range held {
			if q.refused == nil {
				q.refused, q.waiting = make(map[int]int), make(map[int]int)
			}
			if h.Claim.Member() == self {
				q.waiting[h.Partition]++
			} else {
				q.refused[h.Partition]++
			}
		}
	}
	return q
}

// grantAuthority extends the authority for a partition, and opens the partition if it is closed.
func (m *Machine) grantAuthority(part int, h *holding, until bucket.Instant) {
	h.authority.extend(until)
	// An open partition must have authority for as long as the node does (see pauseLagging), so a
	// late acknowledgement of an old heartbeat does not open it.
	if !h.open && h.authority.at() >= m.authority {
		h.open, h.source = true, nil
		m.act(&Open{part, h.claim})
	}
}

// pauseLagging pauses the partitions whose authority ends before the node's, because some voters
// refused them. A check then only has to compare the time with the node's authority.
func (m *Machine) pauseLagging() {
	for part := range m.parts {
		if h := m.parts[part].held; h.isDeciding() && h.authority.at() < m.authority {
			h.open = false
			m.act(&Pause{part})
		}
	}
}

// Authority returns the instant until which the node may decide checks for its open partitions. For
// the only member of a cluster, that is far in the future.
func (m *Machine) Authority() bucket.Instant {
	if m.isSole {
		return math.MaxInt64
	}
	return m.authority
}

// RevokeAuthority revokes this node's authority until a quorum acknowledges a new heartbeat. Call
// it when more time may have passed than the clock shows.
func (m *Machine) RevokeAuthority(now bucket.Instant) {
	m.beats = nil
	m.authority = min(m.authority, now)
	m.beatNow = true
	m.maybeHeartbeat(now)
}

// hasAuthority reports whether the node may decide checks at now.
func (m *Machine) hasAuthority(now bucket.Instant) bool { return now < m.Authority() }

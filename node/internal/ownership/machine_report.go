package ownership

import (
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A Report is a snapshot of a machine's status. The caller owns the slices.
type Report struct {
	Self  Member
	State State
	// Listed is set if the list has this incarnation. Otherwise the node is a non-voting member.
	Listed bool
	// Authority is the result of Machine.AuthorityLeft.
	Authority time.Duration
	// Wait and Waits are the results of Machine.Waits: WaitNone and "" on a healthy node.
	Wait  Wait
	Waits string
	// Members has this node, the members of the list, and the nodes that only gossip knows, sorted
	// by ID.
	Members []MemberReport
	// Placed has the sorted IDs of the members on which partitions are placed.
	Placed []string
	// Partitions is indexed by partition number.
	Partitions []PartitionReport
}

// A MemberReport is the status of one node, as this node sees it.
type MemberReport struct {
	Member
	// State is the state in its last heartbeat, or 0 if it has sent none.
	State State
	// Zone is its availability zone. It is empty if the node has none, or if the zone is unknown.
	Zone string
	// Listed is set if it counts toward quorums.
	Listed bool
	// Silent is set if it was not heard within the last lease timeout. Lost is set if this node has
	// confirmed the loss of this incarnation.
	Silent, Lost bool
	// Acknowledges is set if it has acknowledged a heartbeat of this node within the last lease
	// timeout.
	Acknowledges bool
	// Heard and Acknowledged are the time since its last heartbeat and its last acknowledgement.
	// They are -1 if there was none, and 0 for this node.
	Heard, Acknowledged time.Duration
}

// A PartitionReport is the status of one partition, as this node sees it.
type PartitionReport struct {
	Here Here
	// Claim is the highest known claim, or zero.
	Claim Claim
	// Placed is the member that should own the partition. It is empty if there is no placement yet.
	Placed string
	// CopyAt is the node that keeps a copy. If this node holds the partition, it is the node that
	// has confirmed one. Otherwise it is this node, or empty.
	CopyAt string
	// Last is the partition's last move to or from this node, or zero.
	Last Move
}

// Here is the state of a partition on this node.
type Here uint8

const (
	HereNothing Here = iota // neither held nor replicated
	HereCopy                // replicated for its owner
	HereClaimed             // held, but not currently acknowledged by a quorum
	HereOpen                // held, and decided while the node has authority
	HereFrozen              // frozen for a transfer, and not claimed by the target yet
)

// String returns the name used in JSON, metrics and logs.
func (h Here) String() string { return [...]string{"-", "copy", "claimed", "open", "frozen"}[h] }

// presence returns the state of the partition on this node.
func (p *partition) presence() Here {
	switch h := p.held; {
	case h != nil && h.frozen:
		return HereFrozen
	case h != nil && h.open:
		return HereOpen
	case h != nil:
		return HereClaimed
	case p.copy.Claim.Owner != "":
		return HereCopy
	}
	return HereNothing
}

// Report returns the machine's status. It allocates an entry for each partition; Tally and Waits
// are cheaper.
func (m *Machine) Report(now bucket.Instant) Report {
	r := Report{
		Self: m.self, State: m.State(), Listed: m.joined, Authority: m.AuthorityLeft(now),
		Placed: slices.Clone(m.placed.ids),
	}
	r.Wait, r.Waits = m.Waits(now)
	ids := append(m.others(), m.self.ID)
	slices.Sort(ids)
	for _, id := range ids {
		member := m.memberReport(now, id)
		member.Zone = m.zones.current[id]
		r.Members = append(r.Members, member)
	}
	isGuest := m.isGuest() // a guest computes no placement, so it reports the current owners
	if isGuest {
		r.Placed = slices.Clone(m.list.members)
	}
	r.Partitions = make([]PartitionReport, len(m.parts))
	for part := range m.parts {
		p := &m.parts[part]
		entry := &r.Partitions[part]
		*entry = PartitionReport{Here: p.presence(), Claim: p.known, Placed: m.placed.owner(part), Last: p.lastMove}
		switch h := p.held; {
		case isGuest:
			entry.Placed = p.known.Owner
		case h != nil:
			entry.CopyAt = h.replica.holder.ID
		case entry.Here == HereCopy:
			entry.CopyAt = m.self.ID
		}
	}
	return r
}

// memberReport returns the status of a node, with the highest incarnation that its heartbeats, the
// list or gossip have shown.
func (m *Machine) memberReport(now bucket.Instant, id string) MemberReport {
	if id == m.self.ID {
		return MemberReport{Member: m.self, State: m.State(), Listed: m.joined, Acknowledges: m.IsAcknowledgedBy(now, id)}
	}
	h := m.heard[id]
	r := MemberReport{
		Member:       Member{id, max(h.incarnation, m.list.Newest(id))},
		State:        h.state,
		Listed:       m.list.Has(id),
		Silent:       !h.everHeard || !m.seenRecently(now, id),
		Acknowledges: m.IsAcknowledgedBy(now, id),
		Heard:        -1,
		Acknowledged: -1,
	}
	if i := slices.IndexFunc(m.peers, func(p Member) bool { return p.ID == id }); i >= 0 {
		r.Incarnation = max(r.Incarnation, m.peers[i].Incarnation)
	}
	if h.everHeard {
		r.Heard = time.Duration(now - h.lastSeen)
	}
	if at, ok := m.ackedAt[id]; ok {
		r.Acknowledged = time.Duration(now - at)
	}
	r.Lost = m.voter.isLost(r.Member)
	if m.follows() && r.Listed { // a guest gets no heartbeats
		r.State = Active
		r.Silent = !m.Hears(now, id)
		r.Lost = false
		r.Heard = -1
	}
	return r
}

// IsAcknowledgedBy reports whether a member has acknowledged a heartbeat of this node within the last
// lease timeout.
func (m *Machine) IsAcknowledgedBy(now bucket.Instant, id string) bool {
	if id == m.self.ID {
		return m.canVote(now)
	}
	at, ok := m.ackedAt[id]
	lease := m.leaseTimeout()
	return ok && (now-at < m.pacing.timeout(lease) || now-at < bucket.Instant(lease+m.heard[id].terms.quiet))
}

// AuthorityLeft returns the time until this node's authority expires, or 0 if it has none. For the only
// member of a cluster, it is always one lease timeout.
func (m *Machine) AuthorityLeft(now bucket.Instant) time.Duration {
	if m.isSole {
		return m.leaseTimeout()
	}
	return max(0, time.Duration(m.authority-now))
}

// Tally counts partitions.
type Tally struct {
	// Open, Claimed, Frozen and Copies count the partitions by their state on this node; see Here.
	Open, Claimed, Frozen, Copies int
	// Uncopied counts the partitions held here that have no confirmed copy on another node.
	Uncopied int
	// SameZone counts the partitions held here whose confirmed copy is in this node's zone.
	SameZone int
	// Unclaimed counts the partitions without a known owner.
	Unclaimed int
	// LowestTerm and HighestTerm span the terms of the known claims. They are 0 if there are none.
	LowestTerm, HighestTerm uint64
}

// Tally returns the current counts. It does not allocate.
func (m *Machine) Tally() (t Tally) {
	t.LowestTerm = math.MaxUint64
	for part := range m.parts {
		p := &m.parts[part]
		switch p.presence() {
		case HereOpen:
			t.Open++
		case HereClaimed:
			t.Claimed++
		case HereFrozen:
			t.Frozen++
		case HereCopy:
			t.Copies++
		}
		if p.held != nil && p.held.replica.holder.ID == "" {
			t.Uncopied++
		} else if p.held != nil && m.sharesZone(p.held.replica.holder.ID) {
			t.SameZone++
		}
		if p.known.Owner == "" {
			t.Unclaimed++
			continue
		}
		t.LowestTerm, t.HighestTerm = min(t.LowestTerm, p.known.Term), max(t.HighestTerm, p.known.Term)
	}
	if t.Unclaimed == len(m.parts) {
		t.LowestTerm = 0
	}
	return t
}

// Counters counts events since the machine was created.
type Counters struct {
	Given     uint64 // partitions handed over to another node
	Received  uint64 // partitions received from another node
	Takeovers uint64 // partitions taken over from a lost owner
	Blank     uint64 // takeovers that found no copy
	Losses    uint64 // incarnations whose loss this node has confirmed
	Changes   uint64 // membership changes that this node committed as the proposer
	Renewals  uint64 // times that this node became a new incarnation
	Refused   uint64 // renewals because a quorum refused a claim
	Heals     uint64 // lineages that this node started after a loss of quorum
	Outbid    uint64 // partitions dropped because another node had a higher claim
}

// How is the way in which a partition came to a node or left it.
type How uint8

const (
	Founded   How = iota + 1 // created with the cluster
	Received                 // transferred to this node
	TakenOver                // taken over from a lost owner
	Given                    // transferred to another node
)

// String returns the name used in JSON and logs.
func (h How) String() string {
	switch h {
	case Founded:
		return "founded"
	case Received:
		return "received"
	case TakenOver:
		return "minted"
	case Given:
		return "given"
	}
	return ""
}

// A Move records the last time that a partition came to a node or left it. From is the other node:
// the previous owner, or the new owner if How is Given.
type Move struct {
	How   How
	From  string
	Claim Claim
	At    bucket.Instant
}

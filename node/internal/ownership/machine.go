package ownership

import (
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Config configures a Machine.
type Config struct {
	// Self identifies this node. Its incarnation must be higher after each restart.
	Self Member
	// Former lists the members, including this node, as of when it last stopped without leaving. It
	// is nil if they are unknown. If no node has a list, the cluster resumes from this one once
	// more than half of its members are back.
	Former []string
	// Diskless lists those of Former that had no disk. They are awaited for at most JoinTimeout.
	Diskless []string
	// Lost is the result of Machine.Lost from before the restart, or nil.
	Lost map[string]uint64
	// Apart is the result of Machine.Apart from before the restart, or nil.
	Apart []string
	// Zone is the availability zone of this node, or empty. FormerZones has those of Former.
	Zone        string
	FormerZones Zones
	// Partitions is the number of partitions. All members must agree on it.
	Partitions int
	// Place returns the owner of every partition as an index into ids, which is sorted and not
	// empty. It returns nil if placement fails. All members must use the same function.
	Place func(ids []string) []uint16
	// Alone is set if the node has no seed but itself, so it founds a cluster at once.
	Alone bool
	// Expect is how many new nodes must meet before the one with the lowest ID founds a cluster. If
	// it is 0, they wait for JoinTimeout instead.
	Expect int
	// JoinTimeout is how long a new node looks for a cluster before it founds one with the nodes
	// that it has met.
	JoinTimeout time.Duration
	// Forget is how long a member may be silent before it is removed from the list.
	Forget time.Duration
	// Removal selects the members that are removed sooner.
	Removal Removal
	// FailureTimeout is how long a member may be silent before its partitions are taken over.
	// Values below one lease timeout have no effect.
	FailureTimeout time.Duration
	// Heal is how long members that have lost their quorum wait before they recover without the
	// missing members (--recover-after). If it is 0, they wait forever.
	Heal time.Duration
	// Settle is how long placement waits after the first of a series of changes of the live members,
	// so that a burst of changes moves partitions only once.
	Settle time.Duration
}

// A Machine is one node's side of the ownership protocol. Create it with New, call its methods
// under one lock, and after each call carry out what Take returns. All instants must come from one
// clock that keeps running while the system is suspended.
type Machine struct {
	// These invariants hold between calls. The numbers are those of the rules in DESIGN.md.
	// The simulations check them; see harness_invariants_test.go.
	//
	//   - self.Incarnation only grows, and firstIntact does not exceed it. Every held claim is that of
	//     self, and beats has only heartbeats of self (4).
	//   - A node that has joined is not superseded. It votes only once it has joined and recovered, and
	//     not during the wait after a restart (9).
	//   - A partition is decided only while its holding is open and not frozen, and Authority has not
	//     passed. The authority of such a holding ends no earlier than authority, so a check has to
	//     compare only one instant (1).
	//   - A frozen holding never opens again: its transfer completes, or the partition is taken over (7).
	//   - isSole implies that list has only self, and that no change is accepted.
	//   - paxos belongs to list, and is reset when that changes. While a change is accepted, heartbeats
	//     carry the digest of paxos.next, and need a quorum of both lists (8).
	//   - voter and granted keep each vote until the authority that it granted has expired (3, 13 to 16).
	//   - ownerCounts counts the known claims of parts, and so adds up to the number of partitions.
	//   - mayPull, transferring and takingOver only save work. They may be set without a reason, but
	//     never be clear with one.
	//   - The caches change no result. Code that changes a holding, a known owner or a copy calls
	//     invalidateCache.

	cfg         Config
	self        Member
	firstIntact uint64 // the oldest incarnation whose partitions were all passed on to self
	startedAt   bucket.Instant
	clockOrigin uint64 // the wall-clock time of instant 0, in the unit of incarnations

	// Membership.
	list          List
	listNewUntil  bucket.Instant // until then, authority granted under the previous list may be valid
	joined        bool           // the list has this incarnation
	joinedAt      bucket.Instant
	quorumHeardAt bucket.Instant // when this node last heard a quorum
	quorumSeenAt  bucket.Instant // when it last heard a quorum, or a member that hears one
	lastStep      bucket.Instant
	maxLineage    uint64         // the highest lineage number known
	abandoned     electorate     // of a cluster that this node gave up on; it then founds a new lineage
	minorityUntil bucket.Instant // until then, members of the previous lineage may have authority
	replacementAt bucket.Instant // when a node that was never a member last asked to join
	directory     directory
	openRoll      *openRoll // nil unless this node is calling the roll
	liveCount     int       // members that could receive partitions at the last step
	superseded    bool      // a newer process has this node's ID

	// Leaving.
	leaving    bool
	leaveBegan bucket.Instant
	heldAt     bucket.Instant // when the leaving node last held a partition
	left       bool           // the list no longer has this node
	resigned   bool           // it has removed itself without a vote
	leaveSeen  bool           // another member has that list too
	newcomer   string         // the node that last asked to join, until it has
	newcomerAt bucket.Instant

	// Guests.
	seat         seating
	informed     informed
	claimChanges uint64 // counts the changes of known claims

	// Discovery and recovery after a start.
	listReplies   map[string]listReply      // the replies to StateRequest
	formerSeenAt  map[string]bucket.Instant // when each of cfg.Former last sent StateRequest
	disklessUntil bucket.Instant            // when the wait for cfg.Diskless ends
	recovered     bool                      // the node knows its earlier votes, or never cast any
	restarted     bool                      // it was a member before this start; see inRestartWait
	peers         []Member                  // the nodes known to gossip
	metAt         bucket.Instant            // since when peers is not empty

	// Suspicion.
	pacing       pacing
	quiet        quiet
	outage       outage
	backlogUntil bucket.Instant // until then, heartbeats that arrived during a long stall may be unread

	// Heartbeats.
	heard     map[string]peerStatus
	deferred  map[string]extendedBeat // received, but not yet acknowledged; see ackDeferred
	seq       uint64                  // of the last heartbeat; also advanced by roll calls and Join
	beats     []sentBeat              // the latest ones that this node has sent
	authority bucket.Instant          // when the authority lease expires
	isSole    bool                    // it has authority as the only member, so the lease does not expire
	lease     ownLease
	granted   grantedLeases
	record    leaseRecord
	lateAcks  lateAcks
	beatNow   bool                     // send a heartbeat ahead of schedule
	sentAt    bucket.Instant           // of the last heartbeat
	timers    map[timer]bucket.Instant // when each timer is due

	ownCache  *ownClaims             // the cached claims of this node, or nil
	peerCache map[string]*claimCache // the cached claims of other nodes
	noCache   bool                   // disables both caches, for tests

	voter          voter
	parts          []partition
	ownerCounts    map[Member]int           // the number of partitions by known owner
	mayPull        bool                     // a partition that is placed here may be owned elsewhere
	transferring   bool                     // an outgoing transfer is requested or in progress
	lossElections  map[Member]*lossElection // by suspected member
	paxos          paxosState
	pendingChanges map[Change]bucket.Instant // changes to propose, and when each was last requested
	relays         map[string]relay          // by the member that this node does not hear
	silent         map[string]bool           // members that were unreachable at the last step
	ackedAt        map[string]bucket.Instant // when each member last acknowledged this incarnation

	takingOver   bool                      // a takeover is in progress
	unresponsive map[string]bucket.Instant // until when each member is sent no snapshots
	avoided      map[string]bucket.Instant // see Avoid
	placed       placement
	zones        zoneTracker
	placements   map[string][]uint16 // cached results of cfg.Place
	output       Output
	counters     Counters
}

// peerStatus is what a node's heartbeats have revealed about it.
type peerStatus struct {
	at          bucket.Instant // the last heartbeat that counts: from this lineage, and not deaf
	lastSeen    bucket.Instant // the last heartbeat of any kind
	incarnation uint64
	state       State
	everHeard   bool       // false if the node is only known from the list
	quorumLost  bool       // see Heartbeat.QuorumLost
	hasQuorum   bool       // it hears a quorum
	sharedList  bool       // this incarnation has sent a heartbeat under this node's list
	lineage     uint64     // the digest of its lineage
	terms       leaseTerms // of the last heartbeat
}

// partition is a machine's state for one partition.
type partition struct {
	known       Claim     // the highest claim seen
	knownAt     uint64    // Machine.claimChanges when known was set
	held        *holding  // nil unless this node owns the partition
	copy        Copy      // the copy that this node keeps
	copyBeat    uint64    // the owner's last heartbeat before it sent the copy
	staged      Claim     // the claim whose state has fully arrived in a transfer
	soleCopy    bool      // the copy remains from an outgoing transfer, and may be the only one
	takeover    *takeover // nil unless this node is taking the partition over
	requester   Member    // the member that last sent TransferRequest
	requestedAt bucket.Instant
	lastMove    Move
}

// holding is the state of a partition that this node owns.
type holding struct {
	claim        Claim
	since        bucket.Instant
	open         bool // a quorum has acknowledged the claim, so the node decides checks
	authority    expiry
	to           Member // the target of a transfer in progress
	frozen       bool   // the transfer is in its last phase, and this node no longer decides
	staged       bool   // the target has the complete state
	commitSentAt bucket.Instant
	from         Member // the previous owner, if it handed the partition over
	replica      replica
	// source is the copy that a takeover started from, until the partition is first opened. Until
	// then the state is no newer than that copy, so the new claim must not make it look fresher
	// than the former owner's state.
	source *Copy
}

// isDeciding reports whether the node decides checks for the partition while it has authority. h
// may be nil.
func (h *holding) isDeciding() bool { return h != nil && h.open && !h.frozen }

// timer identifies a periodic action, optionally per peer.
type timer struct {
	kind timerKind
	peer Member
}

type timerKind uint8

const (
	heartbeatTimer timerKind = iota
	joinTimer
	transferTimer
	lossVoteTimer
	changeTimer
	lineageTimer
	electorateTimer
	introduceTimer
)

// New returns the machine of a node that starts at now and knows no cluster yet.
func New(cfg Config, now bucket.Instant) *Machine {
	m := &Machine{
		cfg:            cfg,
		self:           cfg.Self,
		firstIntact:    cfg.Self.Incarnation,
		startedAt:      now,
		metAt:          now,
		clockOrigin:    cfg.Self.Incarnation - uint64(now),
		authority:      now,
		listNewUntil:   now,
		quorumSeenAt:   now,
		lastStep:       now,
		quiet:          quiet{activeAt: now},
		listReplies:    make(map[string]listReply),
		formerSeenAt:   make(map[string]bucket.Instant),
		heard:          make(map[string]peerStatus),
		deferred:       make(map[string]extendedBeat),
		timers:         make(map[timer]bucket.Instant),
		parts:          make([]partition, cfg.Partitions),
		ownerCounts:    map[Member]int{{}: cfg.Partitions},
		lossElections:  make(map[Member]*lossElection),
		pendingChanges: make(map[Change]bucket.Instant),
		relays:         make(map[string]relay),
		silent:         make(map[string]bool),
		placements:     make(map[string][]uint16),
		unresponsive:   make(map[string]bucket.Instant),
		ackedAt:        make(map[string]bucket.Instant),
		peerCache:      make(map[string]*claimCache),
		seat:           seating{callers: make(map[string]bucket.Instant)},
		zones:          newZoneTracker(cfg),
		avoided:        make(map[string]bucket.Instant),
		granted:        newGrantedLeases(now),
		lateAcks:       lateAcks{owed: make(map[string]*Ack)},
	}
	// ReachedSeeds must not shorten this wait, because running members need not be seeds.
	m.disklessUntil = now + bucket.Instant(cfg.JoinTimeout)
	m.voter = newVoter(cfg.Partitions)
	maps.Copy(m.voter.lost, cfg.Lost)
	return m
}

// Peers sets the other nodes that gossip knows. The machine sends them messages, but gossip
// does not affect membership.
func (m *Machine) Peers(now bucket.Instant, peers []Member) {
	if len(m.peers) == 0 {
		m.metAt = now
	}
	if !slices.Equal(m.peers, peers) {
		m.NoteActivity(now)
	}
	m.peers = peers
	m.step(now)
}

// Tick does the work that is due at now. Call it about every 10 ms, unless IsIdle is true.
func (m *Machine) Tick(now bucket.Instant) {
	m.maybeHeartbeat(now)
	m.step(now)
}

// step advances every part of the protocol that depends on time.
func (m *Machine) step(now bucket.Instant) {
	m.updatePacing(now)
	m.discountPause(now)
	m.stepSeat(now)
	if m.isGuest() {
		m.stepGuest(now)
		return
	}
	m.stepMembership(now)
	m.granted.review(now, m)
	m.updateLiveness(now)
	m.ackDeferred(now)
	m.stepElectorate(now)
	if m.Member() {
		m.heal(now)
		m.proposeRemovals(now)
		m.detectLosses(now)
		m.stepTakeovers(now)
		m.requestPartitions(now)
		m.stepTransfers(now)
	}
	if m.beatNow {
		m.maybeHeartbeat(now)
	}
}

// updateLiveness records whether this node hears a quorum, and which members are unreachable, so
// that checks are not forwarded to them.
func (m *Machine) updateLiveness(now bucket.Instant) {
	var seen, justSeen int // members seen within their tolerance, and within two thirds of it
	for _, id := range m.list.members {
		if id != m.self.ID && !m.seenRecently(now, id) {
			continue
		}
		seen++
		// In an outage, the first member is suspected up to one heartbeat before the last.
		if h := m.heard[id]; id == m.self.ID || now-h.lastSeen < m.tolerance(&h)*2/3 {
			justSeen++
		}
	}
	if seen >= m.list.QuorumSize() {
		m.quorumHeardAt = max(m.quorumHeardAt, now) // Rest sets it to the end of a pause
	}
	m.outage.update(now, !m.joined || justSeen >= m.list.QuorumSize())
	for _, id := range m.list.members {
		silent := id != m.self.ID && !m.hears(now, id) && !m.isRelayed(now, id)
		if silent != m.silent[id] {
			m.silent[id] = silent
			m.output.Changed = true
		}
	}
}

// Receive handles a message from another node.
func (m *Machine) Receive(now bucket.Instant, from string, msg Message) {
	if from == m.self.ID || m.superseded {
		return
	}
	switch msg.(type) {
	case *Heartbeat, *extendedBeat, *Ack: // a healthy cluster sends only these
	default:
		m.NoteActivity(now)
	}
	switch msg := msg.(type) {
	case *Heartbeat:
		m.noteCaller(now, from)
		m.handleHeartbeat(now, from, extendedBeat{Heartbeat: msg})
	case *extendedBeat:
		m.noteCaller(now, from)
		m.handleHeartbeat(now, from, *msg)
	case *Ack:
		m.handleAck(now, from, msg)
	case *Evicted:
		m.handleEvicted(now, from, msg)
	case *MembershipUpdate:
		if !m.handleForeignList(now, from, msg.List) {
			m.handleList(now, from, msg)
		}
	case *precedes:
		if !m.handlePrecedes(now, msg.List) {
			m.handleList(now, from, &msg.MembershipUpdate)
		}
	case *StateReply:
		if !m.handleForeignList(now, from, msg.List) {
			m.handleStateReply(now, from, msg)
		}
	case *StateRequest:
		m.noteCaller(now, from)
		m.handleStateRequest(now, from)
	case *NoList:
		m.recordListReply(now, from, false)
	case *Join:
		m.noteCaller(now, from)
		// A leaving member still proposes the join if another member stays.
		if m.Member() && (m.admitsNewcomer(now, from) || m.liveCount > 0) {
			m.queueChange(now, Change{Member: Member{from, msg.Incarnation}})
			m.proposeRemovals(now) // the member that it replaces goes first
		}
	case *PaxosPrepare:
		m.handlePaxosPrepare(now, from, msg)
	case *PaxosPromise:
		m.handlePaxosPromise(now, from, msg)
	case *PaxosAccept:
		m.handlePaxosAccept(now, from, msg)
	case *PaxosAccepted:
		m.handlePaxosAccepted(now, from, msg)
	case *LossVote:
		m.handleLossVote(now, from, msg)
	case *LossVoteGranted:
		m.handleLossVoteGranted(now, from, msg)
	case *LossVoteDenied:
		m.relays[msg.Member.ID] = relay{by: from, at: now}
	case *Owners:
		for _, h := range msg.Claims {
			m.learnClaim(now, h.Partition, h.Claim)
		}
	case *Inherit:
		m.handleInherit(now, msg)
	case *CopiesRequest:
		m.handleCopiesRequest(from, msg)
	case *CopiesReply:
		m.handleCopiesReply(now, from, msg)
	case *TransferRequest:
		m.handleTransferRequest(now, from, msg)
	case *TransferCommit:
		m.handleTransferCommit(now, from, msg)
	}
	if m.beatNow {
		m.maybeHeartbeat(now)
	}
}

// due reports whether a timer has expired, and if so restarts it. The pace stretches the interval.
func (m *Machine) due(now bucket.Instant, t timer, interval time.Duration) bool {
	if at, ok := m.timers[t]; ok && now < at {
		return false
	}
	m.timers[t] = now + m.pacing.retry(interval)
	return true
}

// leaseTimeout returns the duration of authority under the current list, or under the pending one
// if that is larger.
func (m *Machine) leaseTimeout() time.Duration {
	return LeaseTimeout(max(len(m.list.members), len(m.paxos.next.members)))
}

func (m *Machine) inRange(partition int) bool { return partition >= 0 && partition < len(m.parts) }

// isDeaf reports whether this node has not heard a quorum for two lease timeouts and its slack
// (rule 10).
func (m *Machine) isDeaf(now bucket.Instant) bool {
	return now-max(m.quorumHeardAt, m.joinedAt) > bucket.Instant(2*m.leaseTimeout()+m.pacing.slack)
}

// seenRecently reports whether a member of this lineage has sent a heartbeat within its tolerance.
// Unlike hears, it includes members that are deaf.
func (m *Machine) seenRecently(now bucket.Instant, id string) bool {
	h, ok := m.heard[id]
	return ok && h.lineage == m.list.lineage.digest() && now-h.lastSeen < m.tolerance(&h)
}

// hears reports whether a member has sent a heartbeat that counts within its tolerance.
func (m *Machine) hears(now bucket.Instant, id string) bool {
	h, ok := m.heard[id]
	return ok && now-h.at < m.tolerance(&h)
}

// learnClaim records a claim, unless a higher one is known. If this node holds the partition, a
// higher claim completes its transfer or makes the node drop it.
func (m *Machine) learnClaim(now bucket.Instant, part int, c Claim) {
	if !m.inRange(part) || c.Owner == "" {
		return
	}
	p := &m.parts[part]
	if h := p.held; h != nil && c.Owner != m.self.ID {
		switch {
		// The target of the transfer has claimed the partition.
		case h.frozen && h.to.ID == c.Owner && c.Term > h.claim.Term:
			m.handedOver(now, part)
		case h.claim.Less(c): // rule 6
			m.counters.Outbid++
			m.drop(part)
		}
	}
	if p.known.Less(c) {
		m.setKnownClaim(p, c)
		p.takeover = nil
		m.output.Changed = true
	}
}

// setKnownClaim records c as the highest claim to p.
func (m *Machine) setKnownClaim(p *partition, c Claim) {
	old := p.known.Member()
	m.ownerCounts[old]--
	if m.ownerCounts[old] == 0 {
		delete(m.ownerCounts, old)
	}
	m.ownerCounts[c.Member()]++
	m.claimChanges++
	p.knownAt = m.claimChanges
	p.known, m.mayPull = c, true
	m.invalidateCache()
}

// drop gives up a partition and keeps its state as a copy. The next owner may admit again what was
// admitted here since the last snapshot.
func (m *Machine) drop(part int) {
	p := &m.parts[part]
	p.copy = p.ownCopy(part)
	p.held, m.mayPull = nil, true
	m.voter.release(part, m.self)
	m.act(&Shut{part})
}

// others returns the IDs of all other nodes that the list or gossip knows.
func (m *Machine) others() []string {
	ids := slices.Clone(m.list.members)
	for _, p := range m.peers {
		if !m.list.Has(p.ID) {
			ids = append(ids, p.ID)
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return id == m.self.ID })
}

const (
	// minHeartbeat is the heartbeat interval of a small cluster. In a large cluster the interval is
	// heartbeatPerMember times the number of members, which keeps each node's traffic constant.
	minHeartbeat       = 100 * time.Millisecond
	heartbeatPerMember = 2 * time.Millisecond
	// leaseBeats is the length of a lease timeout, in heartbeat intervals.
	leaseBeats = 4
	// claimTimeout is how long an heir has to claim its partition before another heir may be named.
	// It also bounds the other steps of the protocol that can stall, such as a Paxos proposal.
	claimTimeout = time.Second
	// copiesTimeout is how long an heir waits for members to report their copies.
	copiesTimeout = 60 * time.Millisecond
	// noCopyTimeout replaces copiesTimeout while the heir knows of no copy at all.
	noCopyTimeout = claimTimeout / 2

	// These are the intervals at which unanswered requests are repeated.
	voteInterval     = 50 * time.Millisecond
	copiesInterval   = 10 * time.Millisecond
	transferInterval = 30 * time.Millisecond
	joinInterval     = 100 * time.Millisecond
	// electorateInterval is how often the members of a minority lineage exchange their electorate.
	electorateInterval = time.Second
	minHeartbeatGap    = time.Millisecond // between heartbeats that are sent ahead of schedule
	// recentBeats is for how many heartbeat intervals a member may be silent and still be named
	// heir.
	recentBeats = 2
	// awayTimeouts is how many lease timeouts a member may be silent before placement omits it.
	awayTimeouts = 3
	// maxMoves limits the concurrent outgoing transfers of a node.
	maxMoves = 16
)

// HeartbeatInterval returns the time between heartbeats in a cluster of n members.
func HeartbeatInterval(n int) time.Duration {
	return max(minHeartbeat, time.Duration(n)*heartbeatPerMember)
}

// LeaseTimeout returns the duration of the authority lease in a cluster of n members. It is counted
// from the sending of the acknowledged heartbeat.
func LeaseTimeout(n int) time.Duration { return leaseBeats * HeartbeatInterval(n) }

// withDrift returns how long to wait until d has certainly passed on another node's clock. It adds
// 2.1 %, because two clocks that are each off by 1 % can differ by 2.02 %.
func withDrift(d time.Duration) bucket.Instant { return bucket.Instant(d + d/1000*21) }

package ownership

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
)

// ErrMessage is wrapped by all decoding errors: the message is truncated or corrupt, or comes from
// an incompatible release. Drop the message; the protocol retransmits whatever matters.
var ErrMessage = errors.New("malformed ownership message")

// messageType is the first byte of every message. The values are part of the wire format.
type messageType byte

const (
	typeHeartbeat        messageType = 1
	typeAck              messageType = 2
	typeEvicted          messageType = 3
	typeMembershipUpdate messageType = 4
	typeStateRequest     messageType = 5
	typeNoList           messageType = 6
	typeJoin             messageType = 7
	typePaxosAccept      messageType = 8
	typePaxosAccepted    messageType = 9
	typeLossVote         messageType = 10
	typeLossVoteGranted  messageType = 11
	typeLossVoteDenied   messageType = 12
	typeOwners           messageType = 13
	typeInherit          messageType = 14
	typeCopiesRequest    messageType = 15
	typeCopiesReply      messageType = 16
	typeTransferRequest  messageType = 17
	typeTransferCommit   messageType = 18
	typeStateReply       messageType = 19
	typePaxosPrepare     messageType = 20
	typePaxosPromise     messageType = 21
	typeExtended         messageType = 22
	typePrecedes         messageType = 23
	typeQuiet            messageType = 24
	typeResting          messageType = 25
)

const (
	// partitionBound is the exclusive upper bound of partition numbers in a message.
	partitionBound = 1 << 16
	// maxIDBytes limits the length of a node's ID.
	maxIDBytes = 120
	// maxListed limits the entries of a list, including tombstones.
	maxListed = 4096
	// stateDeaf is a flag in the state byte of a heartbeat.
	stateDeaf = 0x80
	// stateQuorumLost and stateLineage are further flags. If stateLineage is set, the lineage's
	// digest follows.
	stateQuorumLost, stateLineage = 0x40, 0x20
	// markedList, in place of a list's length, announces a header with lineage and electorate. It
	// exceeds maxListed, so it cannot be a real length.
	markedList = 1 << 13
	// claimElsewhere, claimFrom and claimLive are flags in the low claimFlags bits of a claim's
	// partition gap.
	claimElsewhere, claimFrom, claimLive, claimFlags = 1, 2, 4, 3
	// minMemberBytes is the size of the shortest member: a length, an ID and an incarnation.
	minMemberBytes = 1 + 1 + 8
)

// Append appends the encoding of m to b, and does not retain m. A nil Message appends nothing.
//
// Append does not validate: Decode rejects a message that exceeds its bounds, or whose partitions
// are not ascending. A Claim or Member without an ID is encoded as the zero value. Apart from
// growing b, Append allocates only for messages that have a List, or mention more than 16
// members.
//
// A message is its type followed by its fields in struct order. Terms, sequence numbers and counts
// are uvarints; incarnations and digests have 8 bytes. If members can recur, a table of them
// follows the type, and fields refer to it by position, starting at 1; 0 is the zero Member. A
// partition is encoded as its distance from the previous one, minus 1.
func Append(b []byte, m Message) []byte {
	switch m := m.(type) {
	case *Heartbeat:
		return appendClaims(appendHeartbeatHeader(b, m), m.Claims)
	case *extendedBeat:
		return Append(appendTerms(b, m.leaseTerms), m.Heartbeat)
	case *Ack:
		t := make(memberTable, 0, tableCapacity).withClaims(m.Refused)
		b = appendUint64(t.append(append(b, byte(typeAck))), m.Incarnation)
		return t.appendPartitionClaims(binary.AppendUvarint(b, m.Seq), m.Refused)
	case *Evicted:
		return appendUint64(append(b, byte(typeEvicted)), m.Incarnation)
	case *MembershipUpdate:
		return appendList(append(b, byte(typeMembershipUpdate)), m.List)
	case *precedes:
		return appendList(append(b, byte(typePrecedes)), m.List)
	case *StateReply:
		t := make(memberTable, 0, tableCapacity).withMembers(m.Lost).withClaims(m.Claims)
		b = t.append(appendList(append(b, byte(typeStateReply)), m.List))
		b = t.appendPartitionClaims(t.appendRefs(b, m.Lost), m.Claims)
		return appendAcceptedChange(appendBallot(b, m.Promised), m.Accepted)
	case *StateRequest:
		return append(b, byte(typeStateRequest))
	case *NoList:
		return appendUint64(append(b, byte(typeNoList)), m.Incarnation)
	case *Join:
		return appendUint64(append(b, byte(typeJoin)), m.Incarnation)
	case *PaxosAccept:
		b = appendChange(binary.AppendUvarint(append(b, byte(typePaxosAccept)), m.N), m.Change)
		return appendUint64(b, m.Digest)
	case *PaxosAccepted:
		return appendUint64(binary.AppendUvarint(append(b, byte(typePaxosAccepted)), m.N), m.Digest)
	case *PaxosPrepare:
		b = appendFlag(appendChange(binary.AppendUvarint(append(b, byte(typePaxosPrepare)), m.N), m.Change), m.IsAccepted)
		return appendUint64(b, m.Digest)
	case *PaxosPromise:
		b = appendAcceptedChange(appendBallot(append(b, byte(typePaxosPromise)), m.Promised), m.Accepted)
		return appendUint64(b, m.Digest)
	case *LossVote:
		return appendLoss(append(b, byte(typeLossVote)), m.Lost, m.Digest, m.Heirs)
	case *LossVoteGranted:
		return appendLoss(append(b, byte(typeLossVoteGranted)), m.Lost, m.Digest, m.Heirs)
	case *LossVoteDenied:
		return appendMember(append(b, byte(typeLossVoteDenied)), m.Member)
	case *Owners:
		t := make(memberTable, 0, tableCapacity).withClaims(m.Claims)
		return t.appendPartitionClaims(t.append(append(b, byte(typeOwners))), m.Claims)
	case *Inherit:
		t := make(memberTable, 0, tableCapacity).with(m.Lost).withHeirs(m.Heirs)
		b = t.appendRef(t.append(append(b, byte(typeInherit))), m.Lost)
		return t.appendHeirs(b, m.Heirs)
	case *CopiesRequest:
		return appendPartitions(append(b, byte(typeCopiesRequest)), m.Partitions)
	case *CopiesReply:
		t := make(memberTable, 0, tableCapacity).withCopies(m.Copies)
		return t.appendCopies(t.append(append(b, byte(typeCopiesReply))), m.Copies)
	case *TransferRequest:
		b = appendUint64(append(b, byte(typeTransferRequest)), m.Incarnation)
		return appendPartitions(appendUint64(b, m.Digest), m.Partitions)
	case *TransferCommit:
		t := make(memberTable, 0, tableCapacity).withClaims(m.Moves)
		b = appendUint64(t.append(append(b, byte(typeTransferCommit))), m.Incarnation)
		return t.appendPartitionClaims(b, m.Moves)
	}
	return b
}

// Encoder encodes the messages of a Machine to one receiver. The zero value is ready for use. Not
// safe for concurrent use.
type Encoder struct {
	claims  []HeartbeatClaim // of the last heartbeat
	encoded []byte
}

// Append is like the function Append, but faster for consecutive heartbeats that share one Claims
// slice, which must not be modified.
func (e *Encoder) Append(b []byte, m Message) []byte {
	if extended, ok := m.(*extendedBeat); ok {
		return e.Append(appendTerms(b, extended.leaseTerms), extended.Heartbeat)
	}
	hb, ok := m.(*Heartbeat)
	if !ok || len(hb.Claims) == 0 {
		return Append(b, m)
	}
	if !isShared(e.claims, hb.Claims) {
		e.claims, e.encoded = hb.Claims, appendClaims(e.encoded[:0], hb.Claims)
	}
	return append(appendHeartbeatHeader(b, hb), e.encoded...)
}

// appendTerms appends what precedes the Heartbeat of an extendedBeat. Durations are in nanoseconds.
func appendTerms(b []byte, t leaseTerms) []byte {
	switch {
	case t.acksMayWait:
		b = binary.AppendUvarint(append(b, byte(typeResting)), uint64(t.quiet))
	case t.isCalm || t.quiet > 0:
		b = appendFlag(append(b, byte(typeQuiet)), t.isCalm)
		b = binary.AppendUvarint(b, uint64(t.quiet))
	default:
		b = append(b, byte(typeExtended))
	}
	b = appendFlag(b, t.extended)
	b = binary.AppendUvarint(b, uint64(t.extension))
	b = binary.AppendUvarint(b, t.basis)
	b = binary.AppendUvarint(b, uint64(t.slack))
	return appendFlag(b, t.yields)
}

// appendHeartbeatHeader appends a heartbeat without its claims.
func appendHeartbeatHeader(b []byte, m *Heartbeat) []byte {
	b = appendUint64(append(b, byte(typeHeartbeat)), m.Incarnation)
	b = binary.AppendUvarint(b, m.Seq)
	state := byte(m.State)
	if m.Deaf {
		state |= stateDeaf
	}
	if m.QuorumLost {
		state |= stateQuorumLost
	}
	if m.Lineage != 0 {
		state |= stateLineage
	}
	b = append(b, state)
	if m.Lineage != 0 {
		b = appendUint64(b, m.Lineage)
	}
	return appendUint64(b, m.Digest)
}

func appendUint64(b []byte, v uint64) []byte { return binary.BigEndian.AppendUint64(b, v) }

func appendID(b []byte, id string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(id))), id...)
}

func appendMember(b []byte, m Member) []byte { return appendUint64(appendID(b, m.ID), m.Incarnation) }

func appendChange(b []byte, c Change) []byte {
	return appendFlag(appendMember(b, c.Member), c.Remove)
}

func appendFlag(b []byte, flag bool) []byte {
	if flag {
		return append(b, 1)
	}
	return append(b, 0)
}

// appendBallot encodes the zero Ballot, and any without an ID, as a single 0.
func appendBallot(b []byte, ballot Ballot) []byte {
	if ballot.N == 0 || ballot.ID == "" {
		return append(b, 0)
	}
	return appendID(binary.AppendUvarint(b, ballot.N), ballot.ID)
}

// appendAcceptedChange omits the change if appendBallot encodes its ballot as the zero Ballot.
func appendAcceptedChange(b []byte, s AcceptedChange) []byte {
	b = appendBallot(b, s.Ballot)
	if s.Ballot.N == 0 || s.Ballot.ID == "" {
		return b
	}
	return appendChange(b, s.Change)
}

func appendLoss(b []byte, lost Member, digest uint64, heirs []Heir) []byte {
	t := make(memberTable, 0, tableCapacity).with(lost).withHeirs(heirs)
	return t.appendHeirs(appendUint64(t.appendRef(t.append(b), lost), digest), heirs)
}

// appendList encodes a list with sorted IDs, so that equal lists have equal encodings.
func appendList(b []byte, l List) []byte {
	if l.isMarked() {
		b = appendLineage(binary.AppendUvarint(b, markedList), l.lineage)
		b = appendEntries(appendLineage(b, l.electorate().list.lineage), l.electorate().list)
		b = appendFlag(appendIDs(b, l.electorate().reported), l.electorate().resolved)
	}
	return appendEntries(b, l)
}

func appendEntries(b []byte, l List) []byte {
	b = binary.AppendUvarint(b, uint64(len(l.added)))
	for _, id := range slices.Sorted(maps.Keys(l.added)) {
		b = appendMember(b, Member{id, l.added[id]})
	}
	b = binary.AppendUvarint(b, uint64(len(l.removed)))
	for _, id := range slices.Sorted(maps.Keys(l.removed)) {
		b = appendMember(b, Member{id, l.removed[id].incarnation})
		b = binary.AppendUvarint(b, l.removed[id].stamp)
	}
	return b
}

func appendLineage(b []byte, l lineage) []byte {
	return appendBallot(appendBallot(b, l.id), l.parent)
}

func appendIDs(b []byte, ids []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(ids)))
	for _, id := range ids {
		b = appendID(b, id)
	}
	return b
}

// gap returns how many partitions lie between last and part. If they are not ascending, it returns
// a huge number that Decode rejects.
func gap(last, part int) uint64 { return uint64(part - last - 1) }

func appendPartitions(b []byte, parts []int) []byte {
	b = binary.AppendUvarint(b, uint64(len(parts)))
	last := -1
	for _, part := range parts {
		b = binary.AppendUvarint(b, gap(last, part))
		last = part
	}
	return b
}

// appendClaims encodes claims. Most take two bytes: the gap with three flags, and the term.
func appendClaims(b []byte, claims []HeartbeatClaim) []byte {
	b = binary.AppendUvarint(b, uint64(len(claims)))
	last := -1
	for _, n := range claims {
		flagged := gap(last, n.Partition) << claimFlags
		if n.Elsewhere {
			flagged |= claimElsewhere
		}
		if n.Live {
			flagged |= claimLive
		}
		if n.From.ID != "" {
			flagged |= claimFrom
		}
		b = binary.AppendUvarint(binary.AppendUvarint(b, flagged), n.Term)
		if n.From.ID != "" {
			b = appendMember(b, n.From)
		}
		last = n.Partition
	}
	return b
}

// A memberTable lists each member that a message mentions once, so that fields can refer to members
// by index. Tables are short, so a linear search is enough.
type memberTable []Member

// tableCapacity is how many members fit in a table without a heap allocation.
const tableCapacity = 16

func (t memberTable) with(m Member) memberTable {
	if m.ID == "" || slices.Contains(t, m) {
		return t
	}
	return append(t, m)
}

func (t memberTable) withMembers(all []Member) memberTable {
	for _, m := range all {
		t = t.with(m)
	}
	return t
}

func (t memberTable) withClaims(held []PartitionClaim) memberTable {
	for i := range held {
		t = t.with(held[i].Claim.Member())
	}
	return t
}

func (t memberTable) withHeirs(heirs []Heir) memberTable {
	for i := range heirs {
		t = t.with(heirs[i].Member)
	}
	return t
}

func (t memberTable) withCopies(copies []Copy) memberTable {
	for i := range copies {
		t = t.with(copies[i].Claim.Member())
	}
	return t
}

// append encodes the table itself.
func (t memberTable) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(t)))
	for _, m := range t {
		b = appendMember(b, m)
	}
	return b
}

// appendRef encodes a member as its position in the table, starting at 1. The zero Member is 0.
func (t memberTable) appendRef(b []byte, m Member) []byte {
	return binary.AppendUvarint(b, uint64(slices.Index(t, m)+1))
}

func (t memberTable) appendRefs(b []byte, all []Member) []byte {
	b = binary.AppendUvarint(b, uint64(len(all)))
	for _, m := range all {
		b = t.appendRef(b, m)
	}
	return b
}

// appendClaim encodes a claim. It omits the term if the claim has no owner.
func (t memberTable) appendClaim(b []byte, c Claim) []byte {
	b = t.appendRef(b, c.Member())
	if c.Owner == "" {
		return b
	}
	return binary.AppendUvarint(b, c.Term)
}

func (t memberTable) appendPartitionClaims(b []byte, held []PartitionClaim) []byte {
	b = binary.AppendUvarint(b, uint64(len(held)))
	last := -1
	for _, h := range held {
		b = t.appendClaim(binary.AppendUvarint(b, gap(last, h.Partition)), h.Claim)
		last = h.Partition
	}
	return b
}

func (t memberTable) appendHeirs(b []byte, heirs []Heir) []byte {
	b = binary.AppendUvarint(b, uint64(len(heirs)))
	last := -1
	for _, h := range heirs {
		b = binary.AppendUvarint(binary.AppendUvarint(b, gap(last, h.Partition)), h.Term)
		b = t.appendRef(b, h.Member)
		last = h.Partition
	}
	return b
}

func (t memberTable) appendCopies(b []byte, copies []Copy) []byte {
	b = binary.AppendUvarint(b, uint64(len(copies)))
	last := -1
	for _, c := range copies {
		b = t.appendClaim(binary.AppendUvarint(b, gap(last, c.Partition)), c.Claim)
		b = binary.AppendUvarint(b, c.Seq)
		last = c.Partition
	}
	return b
}

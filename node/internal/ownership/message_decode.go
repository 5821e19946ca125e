package ownership

import (
	"bytes"
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket/wire"
	"github.com/drossel-dev/drossel/node/internal/base/slack"
)

// Decode decodes a message that Append has encoded. The result does not alias b, and its size is at
// most a small multiple of len(b). For any input, a decoded message is within these bounds:
//
//   - Partitions are below 65,536 and strictly ascending.
//   - An ID has 1 to 120 bytes. Only the owner of a Claim and a Lost member may be empty.
//   - A list has at most 4,096 entries.
//
// The error wraps ErrMessage and says what is wrong. Unknown types and trailing bytes are errors.
func Decode(b []byte) (Message, error) { return decode(b, nil) }

// Decoder decodes the messages of one sender. The zero value is ready for use. Not safe for
// concurrent use.
type Decoder struct {
	encoded []byte // the claims of the last heartbeat
	claims  []HeartbeatClaim
}

// Decode is like the function Decode, but consecutive heartbeats with equal claims share one Claims
// slice, which must not be modified.
func (d *Decoder) Decode(b []byte) (Message, error) { return decode(b, d) }

// decode implements both forms of Decode. If d is nil, no claims are reused.
func decode(b []byte, d *Decoder) (Message, error) {
	kind := messageType(0)
	if len(b) > 0 {
		kind = messageType(b[0])
	}
	r := reader{Reader: wire.New(b, malformed(kind)), decoder: d}
	m := r.message()
	if err := r.End(); err != nil {
		return nil, err
	}
	return m, nil
}

// message decodes a message. It relies on Go evaluating the calls below from left to right, which
// is the order in which Append writes the fields.
func (r *reader) message() Message {
	switch messageType(r.Byte()) {
	case typeHeartbeat:
		return r.heartbeat()
	case typeExtended:
		return r.extendedBeat(false, 0)
	case typeQuiet:
		return r.extendedBeat(r.flag(), r.slack())
	case typeResting:
		hb := r.extendedBeat(true, r.slack())
		hb.acksMayWait = true
		return hb
	case typeAck:
		r.table()
		return &Ack{Incarnation: r.Uint64(), Seq: r.Uvarint(), Refused: r.partitionClaims()}
	case typeEvicted:
		return &Evicted{Incarnation: r.Uint64()}
	case typeMembershipUpdate:
		return &MembershipUpdate{List: r.list()}
	case typePrecedes:
		return &precedes{MembershipUpdate{List: r.list()}}
	case typeStateReply:
		m := &StateReply{List: r.list()}
		r.table()
		m.Lost, m.Claims = readSlice(r, 1, (*reader).memberRef), r.partitionClaims()
		m.Promised, m.Accepted = r.ballot(), r.acceptedChange()
		return m
	case typeStateRequest:
		return &StateRequest{}
	case typeNoList:
		return &NoList{Incarnation: r.Uint64()}
	case typeJoin:
		return &Join{Incarnation: r.Uint64()}
	case typePaxosAccept:
		return &PaxosAccept{N: r.Uvarint(), Change: r.change(), Digest: r.Uint64()}
	case typePaxosAccepted:
		return &PaxosAccepted{N: r.Uvarint(), Digest: r.Uint64()}
	case typePaxosPrepare:
		return &PaxosPrepare{N: r.Uvarint(), Change: r.change(), IsAccepted: r.flag(), Digest: r.Uint64()}
	case typePaxosPromise:
		return &PaxosPromise{Promised: r.ballot(), Accepted: r.acceptedChange(), Digest: r.Uint64()}
	case typeLossVote:
		r.table()
		return &LossVote{Lost: r.memberRef(), Digest: r.Uint64(), Heirs: r.heirs()}
	case typeLossVoteGranted:
		r.table()
		return &LossVoteGranted{Lost: r.memberRef(), Digest: r.Uint64(), Heirs: r.heirs()}
	case typeLossVoteDenied:
		return &LossVoteDenied{Member: r.member()}
	case typeOwners:
		r.table()
		return &Owners{Claims: r.partitionClaims()}
	case typeInherit:
		r.table()
		return &Inherit{Lost: r.memberRef(), Heirs: r.heirs()}
	case typeCopiesRequest:
		return &CopiesRequest{Partitions: r.partitions()}
	case typeCopiesReply:
		r.table()
		return &CopiesReply{Copies: r.copies()}
	case typeTransferRequest:
		return &TransferRequest{Incarnation: r.Uint64(), Digest: r.Uint64(), Partitions: r.partitions()}
	case typeTransferCommit:
		r.table()
		return &TransferCommit{Incarnation: r.Uint64(), Moves: r.partitionClaims()}
	}
	r.Fail("unknown")
	return nil
}

func (r *reader) heartbeat() *Heartbeat {
	hb := &Heartbeat{Incarnation: r.Uint64(), Seq: r.Uvarint()}
	r.state(hb)
	hb.Digest, hb.Claims = r.Uint64(), r.trailingClaims()
	return hb
}

// slack reads a duration of at most slack.Max.
func (r *reader) slack() time.Duration {
	d := r.Uvarint()
	if d > uint64(slack.Max) {
		r.Fail("slack of %d ns, want at most %v", d, slack.Max)
	}
	return time.Duration(d)
}

// extendedBeat reads the terms of an extended lease, and the heartbeat that follows them. isCalm and
// quiet are the terms that are missing from typeExtended, and that the caller has already read.
func (r *reader) extendedBeat(isCalm bool, quiet time.Duration) *extendedBeat {
	terms := leaseTerms{
		isCalm: isCalm, quiet: quiet,
		extended: r.flag(), extension: r.slack(), basis: r.Uvarint(), slack: r.slack(), yields: r.flag(),
	}
	if quiet > terms.extension {
		r.Fail("quiet part of %v in an extension of %v", quiet, terms.extension)
	}
	if messageType(r.Byte()) != typeHeartbeat {
		r.Fail("no heartbeat follows the terms of its lease")
	}
	return &extendedBeat{r.heartbeat(), terms}
}

// table reads the member table, to which later fields refer by index.
func (r *reader) table() { r.members = readSlice(r, minMemberBytes, (*reader).member) }

// readSlice reads a count and that many entries, each of at least minBytes. It returns nil for a
// count of 0.
func readSlice[T any](r *reader, minBytes int, read func(*reader) T) []T {
	n := r.Count(partitionBound, minBytes)
	if n == 0 {
		return nil
	}
	r.last = -1
	all := make([]T, n)
	for i := range all {
		all[i] = read(r)
	}
	return all
}

func (r *reader) partitions() []int { return readSlice(r, 1, (*reader).partition) }

// trailingClaims reads the claims at the end of a heartbeat. It reuses those of the previous
// heartbeat if their encoding is the same.
func (r *reader) trailingClaims() []HeartbeatClaim {
	d, encoded := r.decoder, r.Rest()
	if d != nil && len(encoded) > 0 && bytes.Equal(encoded, d.encoded) {
		r.Resume(nil)
		return d.claims
	}
	claims := r.claims()
	if d != nil && r.Err() == nil && r.Left() == 0 {
		d.encoded, d.claims = append(d.encoded[:0], encoded...), claims
	}
	return claims
}

func (r *reader) claims() []HeartbeatClaim {
	return readSlice(r, 2, func(r *reader) HeartbeatClaim {
		flagged := r.Uvarint()
		n := HeartbeatClaim{
			Partition: r.after(flagged >> claimFlags),
			Term:      r.Uvarint(),
			Elsewhere: flagged&claimElsewhere != 0,
			Live:      flagged&claimLive != 0,
		}
		if flagged&claimFrom != 0 {
			n.From = r.member()
		}
		return n
	})
}

func (r *reader) partitionClaims() []PartitionClaim {
	return readSlice(r, 2, func(r *reader) PartitionClaim {
		return PartitionClaim{Partition: r.partition(), Claim: r.claim()}
	})
}

func (r *reader) heirs() []Heir {
	return readSlice(r, 3, func(r *reader) Heir {
		h := Heir{Partition: r.partition(), Term: r.Uvarint(), Member: r.memberRef()}
		if h.Member.ID == "" {
			r.Fail("partition %d has no heir", h.Partition)
		}
		return h
	})
}

func (r *reader) copies() []Copy {
	return readSlice(r, 3, func(r *reader) Copy {
		return Copy{Partition: r.partition(), Claim: r.claim(), Seq: r.Uvarint()}
	})
}

// A reader decodes one message.
type reader struct {
	wire.Reader
	members []Member // the message's member table
	last    int      // the previous partition in the current list
	decoder *Decoder // may be nil
}

// malformed is the error for an undecodable message of the given type.
type malformed messageType

func (m malformed) Error() string { return fmt.Sprintf("%v: type %d", ErrMessage, byte(m)) }

func (malformed) Unwrap() error { return ErrMessage }

// flag reads a byte that is 0 or 1.
func (r *reader) flag() bool {
	v := r.Byte()
	if v > 1 {
		r.Fail("flag %d, want 0 or 1", v)
	}
	return v == 1
}

// id reads a stable id, which is never empty.
func (r *reader) id() string {
	n := r.Uvarint()
	if n < 1 || n > maxIDBytes {
		r.Fail("id of %d bytes, want 1 to %d", n, maxIDBytes)
		return ""
	}
	return string(r.Bytes(int(n)))
}

// member reads a member that is encoded in full.
func (r *reader) member() Member { return Member{ID: r.id(), Incarnation: r.Uint64()} }

// memberRef reads a reference into the member table. 0 is the zero Member.
func (r *reader) memberRef() Member {
	i := r.Uvarint()
	if i > uint64(len(r.members)) {
		r.Fail("member %d of a table of %d", i, len(r.members))
	}
	if r.Err() != nil || i == 0 {
		return Member{}
	}
	return r.members[i-1]
}

func (r *reader) claim() Claim {
	who := r.memberRef()
	if who.ID == "" {
		return Claim{}
	}
	return Claim{Epoch{r.Uvarint(), who.Incarnation}, who.ID}
}

func (r *reader) partition() int { return r.after(r.Uvarint()) }

// after returns the partition that follows the previous one after a gap of the given size.
func (r *reader) after(between uint64) int {
	if room := partitionBound - r.last - 1; between >= uint64(room) {
		r.Fail("partition %d + %d, want them to ascend below %d", r.last+1, between, partitionBound)
		return 0
	}
	r.last += int(between) + 1
	return r.last
}

// state reads the state byte of a heartbeat with its flags, and the lineage that may follow.
func (r *reader) state(hb *Heartbeat) {
	b := r.Byte()
	hb.State = State(b &^ (stateDeaf | stateQuorumLost | stateLineage))
	if hb.State < Joining || hb.State > Leaving {
		r.Fail("state %d, want %d to %d", hb.State, Joining, Leaving)
	}
	hb.Deaf, hb.QuorumLost = b&stateDeaf != 0, b&stateQuorumLost != 0
	if b&stateLineage != 0 {
		if hb.Lineage = r.Uint64(); hb.Lineage == 0 {
			r.Fail("lineage flag is set, but the lineage is 0")
		}
	}
}

// ballot reads a Ballot. The zero Ballot is a single 0, without an ID.
func (r *reader) ballot() Ballot {
	b := Ballot{N: r.Uvarint()}
	if b.N > 0 {
		b.ID = r.id()
	}
	return b
}

func (r *reader) acceptedChange() AcceptedChange {
	s := AcceptedChange{Ballot: r.ballot()}
	if s.Ballot.N > 0 {
		s.Change = r.change()
	}
	return s
}

func (r *reader) change() Change { return Change{Member: r.member(), Remove: r.flag()} }

// listHeader reads the optional lineage and electorate that precede a list.
func (r *reader) listHeader() (lin lineage, awaited electorate) {
	rest := r.Rest()
	// Without a header, that number is the list's length, which entries has to read again.
	if r.Uvarint() != markedList {
		r.Resume(rest)
		return lin, awaited
	}
	lin = lineage{r.ballot(), r.ballot()}
	previous := lineage{r.ballot(), r.ballot()}
	awaited = electorate{r.entries().withLineage(previous, electorate{}), r.ids(), r.flag()}
	switch {
	case !awaited.list.Empty(): // an electorate with members needs no lineage
	case lin.id.N == 0:
		r.Fail("list header has neither lineage nor electorate")
	case previous != lineage{} || awaited.reported != nil || awaited.resolved:
		r.Fail("electorate has no members")
	}
	return lin, awaited
}

// ids reads a list of IDs, which must be ascending.
func (r *reader) ids() (ids []string) {
	last := ""
	for range r.Count(maxListed, 2) {
		id := r.id()
		if id <= last {
			r.Fail("id %q after %q, want them in order", id, last)
			return nil
		}
		ids, last = append(ids, id), id
	}
	return ids
}

func (r *reader) list() List {
	lin, awaited := r.listHeader()
	return r.entries().withLineage(lin, awaited)
}

// entries reads the additions and then the tombstones of a list, each sorted by ID.
func (r *reader) entries() List {
	n := r.Count(maxListed, minMemberBytes)
	added := make(map[string]uint64, n)
	last := ""
	for range n {
		m := r.memberAfter(last)
		added[m.ID] = m.Incarnation
		last = m.ID
	}
	n = r.Count(maxListed-n, minMemberBytes+1)
	removed := make(map[string]removal, n)
	last = ""
	for range n {
		m := r.memberAfter(last)
		removed[m.ID] = removal{m.Incarnation, r.Uvarint()}
		last = m.ID
	}
	if r.Err() != nil {
		return List{}
	}
	return newList(added, removed)
}

// memberAfter reads a member whose ID must be greater than last.
func (r *reader) memberAfter(last string) Member {
	m := r.member()
	if m.ID <= last {
		r.Fail("id %q after %q, want them in order", m.ID, last)
	}
	return m
}

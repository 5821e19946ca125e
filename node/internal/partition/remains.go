package partition

import (
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/ownership"
	"github.com/drossel-dev/drossel/transport"
)

// A node that learns of a takeover may have a newer state of the partition than the new owner. It keeps
// the durable part of that, its remains, until the new owner has had time to ask for it.

const (
	// remainsLife is how long remains are kept, and maxRemains how many of one partition.
	remainsLife = 15 * time.Minute
	maxRemains  = 32
	// remainsReplyBytes is the size at which a reply leaves further partitions to the next call.
	remainsReplyBytes = 4 << 20
	// finalSeq is the sequence number of an owner's last state.
	finalSeq = math.MaxUint64
)

// A version identifies a state of a partition. The zero version is no state, or one from disk.
type version struct {
	ownership.Copy
	line uint64    // of the member list; claims of different lines are unrelated
	asOf time.Time // the state has what its owner admitted until about then
}

func (v version) isZero() bool { return v.Claim.Owner == "" }

type remains struct {
	version
	saved   time.Time
	batches []table.Batch
	marks   []ownership.Settlement
}

// snapshotDurable exports the durable groups of a partition. The manager is locked.
func (e *Manager) snapshotDurable(from role, part int) []table.Batch {
	return e.tables[from].SnapshotDurable(part, e.clock.Now(), time.Now())
}

// ownedVersion returns the version of a partition whose owner this node ceases to be. The manager is locked.
func (e *Manager) ownedVersion(part int) version {
	s := e.partitions[part]
	if s.fork != nil { // never opened, so it is still what it was taken from
		return s.fork.known
	}
	fenced := max(0, time.Duration(int64(e.timer.Now())-e.authority.Load()))
	return version{ownership.Copy{Partition: part, Claim: s.claim, Seq: finalSeq}, e.line, time.Now().Add(-fenced)}
}

// keepRemains saves the replica of a partition, unless it was saved before. The manager is locked.
func (e *Manager) keepRemains(part int) {
	h := &e.history[part]
	if h.replica.isZero() || !e.cfg.Limits.Durable() ||
		slices.ContainsFunc(h.remains, func(r remains) bool { return r.Copy == h.replica.Copy && r.line == h.replica.line }) {
		return
	}
	if len(h.remains) == maxRemains {
		h.remains = slices.Delete(h.remains, 0, 1)
	}
	h.remains = append(h.remains, remains{h.replica, time.Now(), e.snapshotDurable(replica, part), marksOf(e.tables[replica].bills[part])})
	e.mergeDue.Send()
}

// retireReplica comes before a replica is dropped or replaced in favor of the state of claim next. A handoff
// raises the term by one and loses nothing; after anything else the replica is saved. The manager is locked.
func (e *Manager) retireReplica(part int, next ownership.Claim) {
	h := &e.history[part]
	if next.Term > h.replica.Claim.Term+1 || h.replica.line != e.machine.Line() || e.IsPart() {
		e.keepRemains(part)
	}
	h.replica = version{}
}

// A remainsQuery asks for the newest state of a partition from before a takeover.
type remainsQuery struct {
	Partition int
	Claim     ownership.Claim // of the takeover
	Age       time.Duration   // of the takeover
	Line      uint64          // of the asker
	Known     ownership.Copy  // only newer states are wanted
	// DiskAge, if positive, asks for the batches on disk that are younger than that.
	DiskAge time.Duration
}

// A remainsReply answers one query. Queries that cannot be answered yet get no reply.
type remainsReply struct {
	Query  int            // its index
	Copy   ownership.Copy // of Memory; zero if there is nothing newer in memory
	Age    time.Duration  // of the version
	Memory []transport.Saved
	Marks  []ownership.Settlement
	Disk   []transport.Saved
}

// serveRemains answers a transport.GetRemains call.
func (e *Manager) serveRemains(_ transport.Hello, queries []remainsQuery) (replies []remainsReply, err error) {
	if e.machine == nil {
		return nil, errFixed
	}
	size := 0
	for i, q := range queries {
		if q.Partition < 0 || q.Partition >= e.cfg.Partitions || size >= remainsReplyBytes {
			continue
		}
		r, ok := e.newestRemains(q)
		if !ok {
			continue
		}
		reply := remainsReply{Query: i, Copy: r.Copy, Memory: withAges(r.batches), Marks: r.marks}
		if !r.isZero() {
			reply.Age = time.Since(r.asOf)
		}
		if q.DiskAge > 0 && e.cfg.Disk != nil {
			batches, err := e.readDisk([]int{q.Partition})
			if err != nil {
				continue
			}
			batches = slices.DeleteFunc(batches, table.Batch.HasReservations) // they may be outdated
			reply.Disk = slices.DeleteFunc(withAges(batches), func(s transport.Saved) bool {
				return s.Ago >= q.DiskAge || s.Ago <= q.Age // later batches may stem from the takeover itself
			})
		}
		for _, s := range slices.Concat(reply.Memory, reply.Disk) {
			size += len(s.Blob)
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

// newestRemains returns the remains that a query asks for, if there are any. ok is false until this node
// knows of the takeover: before that, it may still change the partition or take it over itself.
func (e *Manager) newestRemains(q remainsQuery) (newest remains, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.machine.Line() != q.Line || e.machine.Known(q.Partition).Less(q.Claim) {
		return newest, false
	}
	h := &e.history[q.Partition]
	wanted := func(v version, saved time.Time) bool {
		if v.line != q.Line { // the other side's own takeovers have the same term, and merge by themselves
			return q.Known.Less(v.Copy) && v.Claim.Term < q.Claim.Term && time.Since(saved) <= q.Age
		}
		return q.Known.Less(v.Copy) && v.Claim.Less(q.Claim)
	}
	if wanted(h.replica, time.Now()) {
		e.keepRemains(q.Partition)
	}
	for _, r := range h.remains {
		if wanted(r.version, r.saved) && newest.Less(r.Copy) {
			newest = r
		}
	}
	return newest, true
}

// withAges prepares batches for another node, whose wall clock may differ.
func withAges(batches []table.Batch) []transport.Saved {
	now := time.Now()
	saved := make([]transport.Saved, len(batches))
	for i, b := range batches {
		saved[i] = transport.Saved{Partition: b.Partition, Ago: max(0, now.Sub(b.Wall)), Blob: b.Blob}
	}
	return saved
}

// withWallTimes reverses withAges.
func withWallTimes(saved []transport.Saved, now time.Time) []table.Batch {
	batches := make([]table.Batch, len(saved))
	for i, s := range saved {
		batches[i] = table.Batch{Partition: s.Partition, Wall: now.Add(-s.Ago), Blob: s.Blob}
	}
	return batches
}

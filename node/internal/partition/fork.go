package partition

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/ownership"
	"github.com/drossel-dev/drossel/transport"
)

const (
	// forkLife is how long a takeover waits for missing nodes, and maxForks how many of one partition do.
	forkLife = 24 * time.Hour
	maxForks = 32
	// repeatsTime is how long after a takeover numbered operations may be repetitions, and maxRepeats how
	// many are remembered for a partition.
	repeatsTime = 15 * time.Second
	maxRepeats  = 4096
	// diskLag is how much later than it arose a state may be written.
	diskLag = time.Second
)

// history is what this node knows of the past of a partition. Unlike state, it stays when the partition moves.
type history struct {
	replica version // of what the replica table has
	remains []remains
	forks   []*fork
}

// A fork is a takeover by this node whose predecessor's last state may still turn up. The manager's lock
// guards it.
type fork struct {
	part     int
	claim    ownership.Claim
	began    time.Time
	line     uint64
	minority bool     // this side of a network partition went on without a quorum
	founding bool     // no owner was lost
	lost     string   // the former owner, if known
	holders  []string // the former owner and its successor, as far as they can be told

	// base is the newest state of the predecessor that the partition includes, and known its version.
	base     []table.Batch
	known    version
	fromDisk bool // base has batches from a disk, of which the newest is as of known.asOf

	waiting map[string]bool // nodes that have not answered; true if their disks are wanted too
	marked  []string        // nodes without whose state the partition is incomplete
	repeats map[uint64]table.Repeat
	// shortfalls has the refunds for usage that the partition still lacks, and refunded their numbers.
	shortfalls map[bucket.ID]table.Repeat
	refunded   map[uint64]bool
	// final is this node's own last state, once the line of the fork is abandoned.
	final *remains
}

// newFork records what a takeover starts from. The owned table has that. The manager is locked.
func (e *Manager) newFork(a *ownership.Mint, from version) *fork {
	f := &fork{
		part: a.Partition, claim: a.Claim, began: time.Now(), line: e.machine.Line(), minority: e.machine.Apart() != nil,
		founding: a.Founding, lost: a.Lost.ID, known: from, waiting: make(map[string]bool),
	}
	if a.From != ownership.Nothing {
		f.base = e.snapshotDurable(owned, f.part)
	}
	members := e.machine.List().Members()
	if !f.founding || e.cfg.Disk != nil {
		for _, id := range slices.Concat(members, e.machine.Apart()) {
			// The disk of a replica is no newer than its memory, but may have been written later.
			f.waiting[id] = id == f.lost || from.isZero()
		}
	}
	if f.lost != "" {
		f.waiting[f.lost] = true
	}
	if a.From == ownership.Nothing && !f.founding {
		e.markIncomplete(f, slices.DeleteFunc(a.Silent(), func(id string) bool { return !slices.Contains(members, id) }))
	}
	return f
}

// openFork starts to wait for the predecessor's state when a takeover is first opened. A takeover that is
// never opened has changed nothing, and the next one waits in its place. The manager is locked.
func (e *Manager) openFork(part int, claim ownership.Claim) {
	s, h := e.partitions[part], &e.history[part]
	f := s.fork
	if s.claim, s.fork = claim, nil; f == nil {
		return
	}
	if !e.cfg.Limits.Durable() && len(f.marked) == 0 {
		return
	}
	if len(h.forks) == maxForks {
		h.forks = slices.Delete(h.forks, 0, 1)
	}
	f.claim, h.forks = claim, append(h.forks, f)
	e.forked.Store(true)
	if !f.founding {
		e.repeatsUntil.Store(int64(e.timer.Now()) + int64(repeatsTime))
	}
	e.mergeDue.Send()
}

// recovered updates a fork whose partition was read from the disks in found. The manager is locked.
func (e *Manager) recovered(f *fork, found *gathered) {
	batches := found.batches[f.part]
	if f.fromDisk = len(batches) > 0; f.fromDisk {
		f.base, f.known.asOf = e.snapshotDurable(owned, f.part), batches[len(batches)-1].Wall
	}
	read := func(id string) bool { return slices.Contains(found.nodes, id) }
	for id := range f.waiting {
		f.waiting[id] = !read(id)
	}
	for _, id := range found.missing {
		f.waiting[id] = true
	}
	e.applyMarks(f.part, f.clearMarks(e.cfg.Name))
	f.holders = e.holders(f, slices.Concat(found.nodes, found.missing))
	switch {
	case slices.ContainsFunc(f.holders, read) && (f.fromDisk || f.lost == "") || f.lost != "" && read(f.lost):
		e.applyMarks(f.part, f.clearMarks(f.marked...))
	case f.lost == "":
		e.markIncomplete(f, slices.DeleteFunc(slices.Clone(f.holders), func(id string) bool { return !e.machine.List().Has(id) }))
	}
}

// holders returns the former owner of a partition among nodes, and the successor of that. The manager is locked.
func (e *Manager) holders(f *fork, nodes []string) (holders []string) {
	nodes = slices.Compact(slices.Sorted(slices.Values(slices.Concat(nodes, e.machine.List().Members()))))
	if f.lost != "" {
		holders = append(holders, f.lost)
	}
	for len(holders) < 2 {
		if len(holders) == 1 {
			nodes = e.machine.Keepers(holders[0], nodes, f.lost == "")
		}
		owners := e.machine.Placement(nodes)
		if owners == nil {
			break
		}
		holders = append(holders, nodes[owners[f.part]])
	}
	return holders
}

// abandonLine is called when this node drops all its partitions to join the other side of a network
// partition. What it has admitted since each takeover without a quorum is then merged into that side. The
// manager is locked.
func (e *Manager) abandonLine() {
	clear(e.resets) // they are part of this side's last states
	for part := range e.history {
		h := &e.history[part]
		h.forks = slices.DeleteFunc(h.forks, func(f *fork) bool {
			if f.line == e.machine.Line() || f.final != nil {
				return false
			}
			i := slices.IndexFunc(h.remains, func(r remains) bool {
				return r.line == f.line && r.Seq == finalSeq && !r.Claim.Less(f.claim)
			})
			if !f.minority || f.founding || i < 0 {
				return true
			}
			final := h.remains[i]
			f.final, f.waiting, f.marked, f.repeats, f.shortfalls = &final, nil, nil, nil, nil
			return false
		})
	}
}

// query returns what the fork asks of a node.
func (f *fork) query(node string, line uint64) remainsQuery {
	q := remainsQuery{Partition: f.part, Claim: f.claim, Age: time.Since(f.began), Line: line, Known: f.known.Copy}
	switch {
	case !f.waiting[node]:
	case f.known.asOf.IsZero():
		q.DiskAge = math.MaxInt64
	default:
		q.DiskAge = time.Since(f.known.asOf)
	}
	return q
}

// An answer is the reply of one node to a fork.
type answer struct {
	remainsReply
	node     string
	received time.Time
}

// advance takes in answers. It returns the two states whose difference the partition lacks, which are
// equal if changed is false, and the marks that apply once that is merged.
func (f *fork) advance(answers []answer) (d table.Divergence, marks []ownership.Settlement, changed bool) {
	d = table.Divergence{Before: f.base, Repeats: maps.Clone(f.repeats), OwnerLost: !f.founding}
	if f.final != nil {
		f.base, changed = f.final.batches, true
	}
	complete := false
	for _, a := range answers {
		asOf := a.received.Add(-a.Age)
		isPredecessor := a.Copy.Claim.Term+2 >= f.claim.Term
		if f.known.Less(a.Copy) && (isPredecessor || !f.fromDisk || asOf.After(f.known.asOf.Add(-diskLag))) {
			f.base, f.known, f.fromDisk = withWallTimes(a.Memory, a.received), version{Copy: a.Copy, asOf: asOf}, false
			marks, changed, complete = a.Marks, true, complete || isPredecessor
		}
	}
	var disk []table.Batch
	for _, a := range answers {
		if f.known.Seq != finalSeq && (f.known.isZero() || a.node == f.lost) {
			disk = append(disk, withWallTimes(a.Disk, a.received)...)
			complete = complete || len(a.Disk) > 0 && slices.Contains(f.holders, a.node)
		}
		delete(f.waiting, a.node)
		marks = append(marks, f.clearMarks(a.node)...)
	}
	disk = slices.DeleteFunc(disk, func(b table.Batch) bool { return !b.Wall.After(f.known.asOf) })
	if len(disk) > 0 {
		slices.SortStableFunc(disk, func(a, b table.Batch) int { return a.Wall.Compare(b.Wall) })
		f.base, f.known.asOf, f.fromDisk, changed = slices.Concat(f.base, disk), disk[len(disk)-1].Wall, true, true
	}
	if complete {
		marks = append(marks, f.clearMarks(f.marked...)...)
	}
	if d.After = f.base; changed {
		d.Shortfalls, f.shortfalls = f.shortfalls, nil
	}
	return d, marks, changed
}

// NoteRepeat records a numbered operation that this node has applied as the owner of a key, so that a
// merge does not count it again. cost and each are its total, and sign is -1 for a refund, 0 for a drop, or 1.
func (e *Manager) NoteRepeat(part int, id bucket.ID, g *table.Group, number uint64, sign, cost int64, each []int64) {
	until := e.repeatsUntil.Load()
	if until == 0 || !e.cfg.Limits.Durable() {
		return
	}
	if int64(e.timer.Now()) > until {
		e.repeatsUntil.CompareAndSwap(until, 0)
		return
	}
	r := table.Repeat{ID: id, Limits: g.Limits(), Costs: make([]int64, len(g.Limits()))}
	if !slices.ContainsFunc(r.Limits, bucket.Limit.IsDurable) {
		return
	}
	for i := range r.Costs {
		if r.Costs[i] = sign * cost; i < len(each) {
			r.Costs[i] = sign * each[i]
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if forks := e.history[part].forks; len(forks) > 0 {
		if f := forks[len(forks)-1]; len(f.repeats) < maxRepeats {
			if f.repeats == nil {
				f.repeats = make(map[uint64]table.Repeat)
			}
			f.repeats[number] = r
		}
	}
}

// NoteRefund comes before this node applies a refund. If the refund is for usage that a takeover has
// missed, the merge leaves that usage out.
func (e *Manager) NoteRefund(part int, g *table.Group, c *transport.Check) {
	if !e.forked.Load() || !slices.ContainsFunc(g.Limits(), bucket.Limit.IsDurable) {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	forks := e.history[part].forks
	if len(forks) == 0 || !e.decides(part) || e.owned.VerifyLimits(part, c.ID, g) != nil {
		return
	}
	f := forks[len(forks)-1]
	if f.refunded[c.Once] || max(len(f.refunded), len(f.shortfalls)) >= maxRepeats {
		return
	}
	if f.refunded == nil {
		f.refunded = make(map[uint64]bool)
	}
	f.refunded[c.Once] = c.Once != 0
	short := e.owned.Shortfall(part, c.ID, g, e.clock.Now(), c.Ago, c.Cost, c.Costs)
	if short == nil {
		return
	}
	if before := f.shortfalls[c.ID]; slices.Equal(before.Limits, g.Limits()) {
		for i := range short {
			short[i] = min(short[i]+before.Costs[i], bucket.MaxTokens)
		}
	}
	if f.shortfalls == nil {
		f.shortfalls = make(map[bucket.ID]table.Repeat)
	}
	f.shortfalls[c.ID] = table.Repeat{ID: c.ID, Limits: g.Limits(), Costs: short}
}

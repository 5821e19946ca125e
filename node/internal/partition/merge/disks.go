package merge

import (
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/table"
)

// DiskOffset is added to the partition of a batch that is a piece of a log. No cluster has such a
// partition, so older releases ignore the batch.
const DiskOffset = 1 << 20

// A DiskState is the state of a partition, combined from the disks of several nodes.
type DiskState struct {
	Batches []table.Batch // of groups, oldest first

	history history
	logged  time.Time // when history was written; zero if no disk has one
}

// asOf returns the time of the newest write.
func (s *DiskState) asOf() time.Time {
	if n := len(s.Batches); n > 0 && s.Batches[n-1].Wall.After(s.logged) {
		return s.Batches[n-1].Wall
	}
	return s.logged
}

// CombineDisks combines the batches that each node has of a partition into one state, in the order
// in which they were written. It uses the most recently written log. Batches that a fork of that
// log is still waiting for are left to the fork, or they would be added twice.
func CombineDisks(byNode map[string][]table.Batch) (s DiskState) {
	nodes, writer := slices.Sorted(maps.Keys(byNode)), ""
	for _, node := range nodes {
		l, written := logIn(byNode[node])
		if h, err := l.history(); err == nil && written.After(s.logged) && !h.latest.IsZero() {
			s.history = h.compact(time.Now())
			s.logged = written
			writer = node
		}
	}
	for _, f := range s.history.forks {
		f.Restored = true
	}
	for _, node := range nodes {
		for _, b := range byNode[node] {
			awaits := func(f *fork) bool { return f.Waiting[node] && f.takesDiskOf(node) && b.Wall.Before(f.Began) }
			if !IsPiece(b.Blob) && (node == writer || !slices.ContainsFunc(s.history.forks, awaits)) {
				s.Batches = append(s.Batches, b)
			}
		}
	}
	slices.SortStableFunc(s.Batches, func(a, b table.Batch) int { return a.Wall.Compare(b.Wall) })
	return s
}

// logIn returns the last log among the batches of one disk, and when it was last written to.
func logIn(batches []table.Batch) (l Log, written time.Time) {
	for _, b := range batches {
		if IsPiece(b.Blob) && l.add(b.Blob) == nil {
			written = b.Wall
		}
	}
	return l, written
}

// takesDiskOf reports whether the disk of a node can be newer than the base.
func (f *fork) takesDiskOf(node string) bool {
	return f.Known.Seq != finalSeq && (f.Known.isZero() || node == f.Lost)
}

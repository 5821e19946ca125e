package store

import (
	"bytes"
	"maps"
	"slices"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/partition/merge"
)

// A partition's merge log records which usage of other nodes and clusters its groups include. Recovery takes the
// last log on a disk for its newest. If that came from an older export, such usage would be added a second time.

// logPrefixBytes is the length of what all pieces of one log begin with: their mark, and the log's ID.
const logPrefixBytes = 1 + 8

// orderLogs appends the merge logs of each partition again, oldest first, unless they are in that order.
func (s *Store) orderLogs() error {
	pieces := make(map[int][]node.Batch)
	err := s.Batches(func(b node.Batch) error {
		if merge.IsPiece(b.Blob) && len(b.Blob) >= logPrefixBytes {
			pieces[b.Partition] = append(pieces[b.Partition], b)
		}
		return nil
	})
	var again []node.Batch
	for _, part := range slices.Sorted(maps.Keys(pieces)) {
		if !slices.IsSortedFunc(pieces[part], compareDates) {
			again = append(again, sortedLogs(pieces[part])...)
		}
	}
	if err != nil || len(again) == 0 {
		return err
	}
	_, err = s.KeepBatches(again)
	return err
}

// sortedLogs returns one copy of each log among the pieces of a partition, in the order of their last writes.
// All pieces of a log get that date.
func sortedLogs(pieces []node.Batch) (sorted []node.Batch) {
	logs := make(map[string][]node.Batch)
	for _, piece := range pieces {
		prefix := string(piece.Blob[:logPrefixBytes])
		logs[prefix] = append(logs[prefix], piece)
	}
	for _, prefix := range slices.Sorted(maps.Keys(logs)) {
		written := slices.MaxFunc(logs[prefix], compareDates).Wall
		first := len(sorted)
		for _, piece := range logs[prefix] {
			isSame := func(b node.Batch) bool { return bytes.Equal(b.Blob, piece.Blob) }
			if !slices.ContainsFunc(sorted[first:], isSame) { // or each import would double the log
				piece.Wall = written
				sorted = append(sorted, piece)
			}
		}
	}
	slices.SortStableFunc(sorted, compareDates)
	return sorted
}

func compareDates(a, b node.Batch) int { return a.Wall.Compare(b.Wall) }

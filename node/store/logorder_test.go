package store

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/partition/merge"
)

func TestOrderLogs(t *testing.T) {
	piece := func(second int64, log, offset byte) node.Batch {
		blob := []byte{0xff, 0, 0, 0, 0, 0, 0, 0, log, offset, 'x'}
		return node.Batch{Partition: merge.DiskOffset, Wall: time.Unix(second, 0), Blob: blob}
	}
	disks := [][]node.Batch{
		{piece(1, 'a', 0), piece(3, 'b', 0)},                   // it lacks the end of b
		{piece(2, 'b', 0), piece(6, 'b', 1)},                   // b began before c, but was written last
		{piece(1, 'a', 0), piece(4, 'c', 0), piece(5, 'c', 1)}, // it shares a
	}
	want := []node.Batch{piece(1, 'a', 0), piece(5, 'c', 0), piece(5, 'c', 1), piece(6, 'b', 0), piece(6, 'b', 1)}
	isSame := func(a, b node.Batch) bool { return a.Wall.Equal(b.Wall) && slices.Equal(a.Blob, b.Blob) }
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		s := openAtVersion(t, t.TempDir(), 5)
		read := func() (all []node.Batch) {
			err := s.Batches(func(b node.Batch) error {
				all = append(all, b)
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			return all
		}
		for n, i := range order {
			_, err := s.KeepBatches(disks[i])
			if err = errors.Join(err, s.orderLogs()); err != nil {
				t.Fatal(err)
			}
			if n == 0 && !slices.EqualFunc(read(), disks[i], isSame) {
				t.Errorf("the logs of disk %d alone were changed", i)
			}
		}
		if all := read(); !slices.EqualFunc(all[len(all)-len(want):], want, isSame) {
			t.Errorf("in the order %v, the journal is %v, want it to end in %v", order, all, want)
		}
	}
}

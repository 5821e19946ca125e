package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

const countedKeys = 30

// toAllCells applies an operation to each key.
func toAllCells(m *member, op cell.Op) []cell.Call {
	calls := make([]cell.Call, countedKeys)
	for i := range calls {
		calls[i] = cell.Call{Key: fmt.Sprint("k:", i), Op: op}
	}
	m.ApplyCells(context.Background(), calls)
	return calls
}

func threeNodes(t *testing.T, seed uint64) *fleet {
	f := newFleet(t, seed, nil, func(c *node.Config) { c.Deadline = 0 })
	for i := range 3 {
		f.start(name(i))
	}
	f.settle()
	return f
}

// countDuring hits all keys every 10 ms or so at the first node, while something happens to the others. No hit may fail. It returns by how much the lowest and
// the highest count are off in the end.
func countDuring(f *fleet, happens func()) (lowest, highest int64) {
	var hits int64
	var counting sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	random := rand.New(rand.NewPCG(f.random.Uint64(), 1))
	counting.Go(func() {
		for ; ctx.Err() == nil; hits++ {
			for _, c := range toAllCells(f.get(name(0)), cellHit) {
				if c.Err != nil {
					f.t.Errorf("hit %d of %s: %v", hits, c.Key, c.Err)
				}
			}
			time.Sleep(time.Duration(10+random.IntN(3)) * time.Millisecond)
		}
	})
	time.Sleep(time.Duration(1000+f.random.IntN(100)) * time.Millisecond)
	happens()
	time.Sleep(2 * time.Second)
	stop()
	counting.Wait()
	for _, c := range toAllCells(f.get(name(0)), cell.Op{}) {
		off := c.Outcome.Cells[0].Value - hits
		lowest, highest = min(lowest, off), max(highest, off)
	}
	return lowest, highest
}

// TestCountersUnderFaults checks that planned membership changes lose no hit. A crashed owner loses the hits of
// a tenth of a second, and a hit in flight may count twice.
func TestCountersUnderFaults(t *testing.T) {
	machine.Sweep(t)
	for what, c := range map[string]struct {
		happens     func(*fleet)
		least, most int64
	}{
		"roll":  {func(f *fleet) { f.start(name(3)); f.leave(name(1)); f.start(name(1)); f.leave(name(2)) }, 0, 0},
		"crash": {func(f *fleet) { f.crash(name(1)) }, -10, 1},
		"cut":   {func(f *fleet) { defer f.cut(name(1))(); time.Sleep(3 * time.Second) }, -10, 1},
	} {
		for seed := range uint64(2) {
			synctest.Test(t, func(t *testing.T) {
				f := threeNodes(t, seed)
				if lowest, highest := countDuring(f, func() { c.happens(f) }); lowest < c.least || highest > c.most {
					t.Errorf("%s, seed %d: counts are off by %d to %d, want %d to %d", what, seed, lowest, highest, c.least, c.most)
				}
			})
		}
	}
}

// TestCountersWithoutQuorum checks that a node without a quorum counts nothing, and does not wait for new
// owners.
func TestCountersWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := threeNodes(t, 1)
		defer f.cut(name(0))()
		time.Sleep(3 * time.Second)
		begun := time.Now()
		for _, c := range toAllCells(f.get(name(0)), cellHit) {
			if !errors.Is(c.Err, policy.ErrUnavailable) || time.Since(begun) > 1100*time.Millisecond { // one attempt
				t.Fatalf("%+v after %v", c, time.Since(begun))
			}
		}
		if _, err := f.get(name(0)).DeleteCells(t.Context(), 0, "k"); !errors.Is(err, policy.ErrUnavailable) {
			t.Errorf("a reset: %v", err)
		}
	})
}

// TestCountersOnDisk checks that long-lived counters, and their resets, survive a restart of all nodes.
func TestCountersOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLives(t, 1)
		l.begin("n1", "n2", "n3")
		for i, op := range []cell.Op{cellHit, {Verb: cell.Delete}} {
			toAllCells(l.get("n1"), op)
			time.Sleep(time.Second) // all is written
			l.kill()
			time.Sleep(time.Hour)
			l.begin("n1", "n2", "n3")
			for _, c := range toAllCells(l.get("n2"), cell.Op{}) {
				if got := c.Outcome.Cells[0]; c.Err != nil || got.Value != int64(1-i) || got.Life > 23*time.Hour {
					t.Fatalf("after %+v: %+v", op, c)
				}
			}
		}
	})
}

package table

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/cell"
)

// Some groups store a value rather than usage, and have their own rules for merging.

// isRecord reports whether a group is an untagged first-hit window in which nodes keep a flag or a total.
// Of two states the higher one stands.
func (g *Group) isRecord() bool {
	l := &g.limits[0]
	return len(g.limits) == 1 && !g.tagged && l.Algorithm == bucket.FirstHitWindow && (l.Burst == 1 || l.Burst == bucket.MaxTokens)
}

func (g *Group) isFlag() bool { return g.isRecord() && g.limits[0].Burst == 1 }

// raiseRecord makes the value of a record at least the given one. The partition is locked.
func (t *Table) raiseRecord(p *partition, id bucket.ID, g *Group, now bucket.Instant, value int64) error {
	d, _ := t.look(p, id, g, now, 0, nil)
	lacks := value - (g.limits[0].Burst - d.Remaining)
	if lacks > 0 && g.isFlag() { // the attempt that has set it at the former owner stays the first one
		t.bookingsIn(p).rememberMerged(MergedNumber{id.Lo, g.limits[0].Per}, now)
	}
	return t.debit(p, id, g, now, lacks, nil)
}

// A CellChange is two states of a counter, for cell.Pair.Merge.
type CellChange struct{ Before, After cell.Pair }

// cellChanges returns the durable counters that differ in two partitions. They are compared as of the time
// of after, which is age before now. Nobody else uses the table.
func (t *Table) cellChanges(before, after *partition, now bucket.Instant, age time.Duration) Correction {
	changes := make(map[bucket.ID]*CellChange)
	for _, p := range []*partition{before, after} {
		p.eachSlot(func(w []uint64) {
			g, id := t.limits.at(unpack(w[2])), idOfSlot(w)
			if !g.durable || !g.isCells() || g.logs > 0 {
				return
			}
			if changes[id] == nil {
				changes[id] = new(CellChange)
			}
			pair := &changes[id].Before
			if p == after {
				pair = &changes[id].After
			}
			for i := range pair {
				if pair[i] = cellOf(load(w, i), longCells, now-bucket.Instant(age)); pair[i].Exists && pair[i].Life != cell.Forever {
					pair[i].Life -= age
				}
			}
		})
	}
	isSame := func(a, b cell.Cell) bool {
		return a.Exists == b.Exists && a.Value == b.Value && (a.Life-b.Life).Abs() < time.Second
	}
	c := Correction{Limits: []bucket.Limit{cellLimit(longCells), cellLimit(longCells)}}
	for id, change := range changes {
		if !slices.EqualFunc(change.Before[:], change.After[:], isSame) {
			c.Keys = append(c.Keys, KeyCorrection{ID: id, Cells: change})
		}
	}
	return c
}

// correctCells applies a correction to a counter. g has a sliding window if it is that of a cell.Log. A key
// that is of the other kind by now stays as it is. The partition is locked.
func (t *Table) correctCells(p *partition, c KeyCorrection, g *Group, now bucket.Instant) error {
	k := t.cellKey(p, c.ID, now)
	switch {
	case c.Cells != nil && !k.hasLog():
		pair := k.pair()
		if pair.Merge(c.Cells.Before, c.Cells.After); pair != k.pair() && !k.set(pair) {
			return ErrFull
		}
	case g.logs > 0 && len(c.Costs) > 0:
		l := &g.limits[0]
		if k.hasLog() {
			l = &k.group.limits[0]
		}
		hits := cell.Op{Verb: cell.Log, Amount: min(c.Costs[0], l.Burst-k.logAsCells()[0].Value), Limit: l.Burst, Life: l.Per - 1}
		if k.applyToLog(&hits).Fault == cell.NoRoom {
			return ErrFull
		}
	}
	return nil
}

package table

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/cell"
)

// Some groups store a value rather than usage, and have their own rules for merging.

// FlagTokens is the capacity of a flag that also has a value, such as a billing claim. Other flags have one token.
const FlagTokens = 1 << 32

// isRecord reports whether g is an untagged first-hit window that nodes use to store a flag or a
// total. A merge keeps the higher total, and leaves a flag alone that is already set.
func (g *Group) isRecord() bool {
	l := &g.limits[0]
	return len(g.limits) == 1 && !g.tagged && l.Algorithm == bucket.FirstHitWindow &&
		(l.Burst == 1 || l.Burst == FlagTokens || l.Burst == bucket.MaxTokens)
}

func (g *Group) isFlag() bool { return g.isRecord() && g.limits[0].Burst != bucket.MaxTokens }

// raiseRecord raises a record to at least value. The partition must be locked.
func (t *Table) raiseRecord(p *partition, id bucket.ID, g *Group, now bucket.Instant, value int64) error {
	d, _ := t.look(p, id, g, now, 0, nil)
	if g.isFlag() && d.Remaining < g.limits[0].Burst {
		return nil
	}
	missing := value - (g.limits[0].Burst - d.Remaining)
	if missing > 0 && g.isFlag() { // the attempt that set the flag at the former owner remains the first
		t.ensureBookings(p).rememberMerged(MergedNumber{id.Lo, g.limits[0].Per}, now)
	}
	return t.debit(p, id, g, now, missing, nil)
}

// A CellChange is two states of a counter, for cell.Pair.Merge.
type CellChange struct{ Before, After cell.Pair }

// cellChanges returns the durable counters that differ between two partitions of a scratch table.
// It compares them as of the time of after, which is age before now.
func (t *Table) cellChanges(before, after *partition, now bucket.Instant, age time.Duration) Correction {
	changes := make(map[bucket.ID]*CellChange)
	for _, p := range []*partition{before, after} {
		p.eachSlot(func(slot []uint64) {
			g, id := t.groupOf(slot), idOfSlot(slot)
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
				pair[i] = cellOf(load(slot, i), longCells, now-bucket.Instant(age))
				if pair[i].Exists && pair[i].Life != cell.Forever {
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

// correctCells applies a correction to a pair of counters or, if g has a sliding window, to a
// cell.Log. A key that has since changed between the two kinds is left alone. The partition must be
// locked.
func (t *Table) correctCells(p *partition, c KeyCorrection, g *Group, now bucket.Instant) error {
	k := t.cellKey(p, c.ID, now)
	switch {
	case c.Cells != nil && !k.hasLog():
		pair := k.pair()
		pair.Merge(c.Cells.Before, c.Cells.After)
		if pair != k.pair() && !k.set(pair) {
			return ErrFull
		}
	case g.logs > 0 && len(c.Costs) > 0:
		l := &g.limits[0]
		if k.hasLog() {
			l = &k.group.limits[0]
		}
		amount := min(c.Costs[0], l.Burst-k.logAsCells()[0].Value)
		hits := cell.Op{Verb: cell.Log, Amount: amount, Limit: l.Burst, Life: l.Per - 1}
		if k.applyToLog(&hits).Fault == cell.NoRoom {
			return ErrFull
		}
	}
	return nil
}

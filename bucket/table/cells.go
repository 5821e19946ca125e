package table

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/cell"
)

// A pair of cells is stored as a group of two first-hit windows. A window ends when its cell does, and what it counts is the cell's value, shifted
// so that it is above zero. So sweeps, copies, hand-offs and the disk need not know of cells, in this version or an earlier one.

// The windows in which cells are kept. A key that has needed a long one keeps it, so that its record on disk never outlives a later change.
const (
	shortCells = bucket.DurableWindow - 1
	longCells  = 2 * cell.MaxLife
)

// zeroCell is the level of a window whose cell has the value 0.
const zeroCell = bucket.MaxTokens - cell.MaxValue - 1

func cellLimit(window time.Duration) bucket.Limit {
	return bucket.Limit{Algorithm: bucket.FirstHitWindow, Count: bucket.MaxTokens, Burst: bucket.MaxTokens, Per: window}
}

func (g *Group) isCells() bool {
	return len(g.limits) == 2 && (g.limits[1] == cellLimit(shortCells) || g.limits[1] == cellLimit(longCells))
}

// Cells returns the limits that a check names which carries operations on cells. The caller releases them.
func (ls *Limits) Cells() *Group { return ls.cells(shortCells) }

func (ls *Limits) cells(window time.Duration) *Group {
	g, _ := ls.intern([]bucket.Limit{cellLimit(window), cellLimit(window)}, 0, origin{}) // they are valid, and not bounded
	return g
}

func cellOf(s bucket.State, window time.Duration, now bucket.Instant) cell.Cell {
	life := window - 1 - time.Duration(now-bucket.Instant(s.Frac))
	switch {
	case s.Tokens >= bucket.MaxTokens || life < 0:
		return cell.Cell{}
	case life > cell.MaxLife:
		life = cell.Forever
	}
	return cell.Cell{Exists: true, Value: zeroCell - s.Tokens, Life: life}
}

func stateOf(c cell.Cell, window time.Duration, now bucket.Instant) bucket.State {
	if !c.Exists {
		return bucket.State{Tokens: bucket.MaxTokens, Frac: uint64(now), Last: now}
	}
	return bucket.State{Tokens: zeroCell - c.Value, Frac: uint64(now - bucket.Instant(max(window-1-c.Life, 0))), Last: now}
}

// cellKey is a key whose cells are being changed. Its partition is locked.
type cellKey struct {
	table *Table
	p     *partition
	id    bucket.ID
	now   bucket.Instant
	slot  []uint64 // nil if it has none
	group *Group   // of the slot
}

func (t *Table) cellKey(p *partition, id bucket.ID, now bucket.Instant) cellKey {
	k := cellKey{table: t, p: p, id: id, now: now}
	if s := p.slab(2); s != nil {
		k.slot = s.find(id)
	}
	if k.slot != nil {
		k.group, k.now = t.limits.at(unpack(k.slot[2])), max(now, load(k.slot, 0).Last)
	}
	return k
}

// Apply applies valid operations to the cells of one key at now, with nothing between them, and writes an outcome for each. The id is used for
// nothing but cells. The error is ErrClosed, and nothing was applied then.
func (t *Table) Apply(part int, id bucket.ID, now bucket.Instant, ops []cell.Op, outcomes []cell.Outcome) error {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := t.enter(p, now); err != nil {
		return err
	}
	k := t.cellKey(p, id, now)
	for i := range ops {
		if o := &ops[i]; o.Verb == cell.Log || k.hasLog() {
			outcomes[i] = k.applyToLog(o)
		} else {
			outcomes[i] = k.apply(o)
		}
	}
	return nil
}

func (k *cellKey) pair() (p cell.Pair) {
	if k.slot != nil && k.group.logs == 0 {
		p = cell.Pair{cellOf(load(k.slot, 0), k.window(), k.now), cellOf(load(k.slot, 1), k.window(), k.now)}
	}
	return p
}

// window returns the shortest window in which the key may be kept.
func (k *cellKey) window() time.Duration {
	if k.slot != nil && k.group.durable {
		return longCells
	}
	return shortCells
}

func (k *cellKey) apply(o *cell.Op) cell.Outcome {
	pair := k.pair()
	before := pair
	out := pair.Apply(o, int64(k.now)+k.table.wall.Load())
	if pair != before && !k.set(pair) {
		return cell.Outcome{Fault: cell.NoRoom}
	}
	return out
}

// set stores the cells of the key. It is false if there is no room.
func (k *cellKey) set(pair cell.Pair) bool {
	window := k.window()
	if max(pair[0].Life, pair[1].Life) >= shortCells {
		window = longCells
	}
	if k.slot == nil || k.group.logs > 0 || window != k.window() {
		g := k.table.limits.cells(window)
		defer g.Release()
		if !k.use(g) {
			return false
		}
	}
	for i, c := range pair {
		store(k.slot, i, stateOf(c, window, k.now))
	}
	k.p.touch(k.slot)
	return true
}

// use gives the key a slot with these limits, whose states the caller writes. It is false if there is no room.
func (k *cellKey) use(g *Group) bool {
	if k.slot != nil {
		relabel(k.slot, k.group, g)
	} else {
		k.slot, _ = k.table.newSlot(k.p, k.id, g, k.now)
	}
	k.group = g
	return k.slot != nil
}

// DeleteCells deletes the cells of the keys in a partition that are wanted, and returns how many keys had any. The error is ErrClosed.
func (t *Table) DeleteCells(part int, now bucket.Instant, wanted func(bucket.ID) bool) (keys int64, err error) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := t.enter(p, now); err != nil {
		return 0, err
	}
	p.eachSlot(func(w []uint64) {
		if wanted(bucket.ID{Hi: w[0], Lo: w[1]}) && t.limits.at(unpack(w[2])).isCells() && t.slotCounts(p, w, now) {
			t.beginAnew(p, w, now)
			keys++
		}
	})
	return keys, nil
}

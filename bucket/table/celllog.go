package table

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/cell"
)

// The key of a cell.Log has a sliding window in place of its first cell. It is a nanosecond longer than asked for, because a hit still counts
// in its last instant.

// hasLog brings the sliding window of the key up to now, and says whether it has one that counts anything.
func (k *cellKey) hasLog() bool {
	if k.slot == nil || k.group.logs == 0 {
		return false
	}
	var room [MaxStates]bucket.State
	s := k.table.take(k.p, k.slot, k.group, &room)
	s.Refill(k.now, 0)
	put(k.slot, s.States)
	return s.States[0].Tokens < s.Limits[0].Burst
}

// logAsCells describes the sliding window of the key, as cell.Log says.
func (k *cellKey) logAsCells() cell.Pair {
	if !k.hasLog() {
		return cell.Pair{}
	}
	state := [...]bucket.State{load(k.slot, 0)}
	s := bucket.Group{Limits: k.group.limits[:1], States: state[:], Log: k.p.entries()}
	oneMore, _ := s.Look(k.now, max(state[0].Tokens, 0)+1)
	count := s.Limits[0].Burst - state[0].Tokens
	return cell.Pair{{Exists: true, Value: count, Life: max(oneMore.RetryAfter-1, 0)}, {Exists: true, Value: count, Life: oneMore.ResetAfter - 1}}
}

// applyToLog applies a cell.Log, or any operation on a key that has a sliding window.
func (k *cellKey) applyToLog(o *cell.Op) (out cell.Outcome) {
	switch {
	case o.Verb == cell.Delete && o.Index() == 0:
		out.Cells = k.logAsCells()
		k.table.beginAnew(k.p, k.slot, k.now)
		return out
	case o.Verb == cell.Read && o.Index() == 0:
		return cell.Outcome{Cells: cell.Pair{k.logAsCells()[1]}}
	case o.Verb != cell.Log || k.pair() != cell.Pair{}:
		return cell.Outcome{Fault: cell.WrongKind}
	case o.Amount > o.Limit:
		out.Denied = true
	case o.Amount == 0, o.Amount < 0 && !k.hasLog():
	case !k.useLog(o):
		return cell.Outcome{Fault: cell.NoRoom}
	default:
		out = k.takeFromLog(o.Amount)
	}
	out.Cells = k.logAsCells()
	return out
}

func (k *cellKey) takeFromLog(amount int64) cell.Outcome {
	state := [...]bucket.State{load(k.slot, 0)}
	s := bucket.Group{Limits: k.group.limits[:1], States: state[:], Log: k.p.entries()}
	d := bucket.Decision{Allowed: true}
	if amount < 0 {
		s.Refund(k.now, 0, -amount, nil)
	} else {
		d, _ = s.Take(k.now, amount)
	}
	store(k.slot, 0, state[0])
	if !d.Allowed {
		return cell.Outcome{Denied: true}
	}
	k.p.touch(k.slot)
	return cell.Outcome{Taken: amount}
}

// useLog gives the key the sliding window of an operation, with room for one more entry. It is false if there is no room.
func (k *cellKey) useLog(o *cell.Op) bool {
	t, want := k.table, bucket.Limit{Algorithm: bucket.SlidingWindow, Count: o.Limit, Burst: o.Limit, Per: o.Life + 1}
	if k.slot != nil && k.group.limits[0] == want {
		return t.logRoom(k.p, k.group, k.now)
	}
	g, err := t.limits.Intern([]bucket.Limit{want, cellLimit(k.window())})
	if err != nil {
		return false
	}
	defer g.Release()
	switch {
	case !t.logRoom(k.p, g, k.now):
		return false
	case k.hasLog():
		t.adopt(k.p, k.slot, k.group, g, k.now)
		k.group = g
	case !k.use(g):
		return false
	default:
		var room [MaxStates]bucket.State
		put(k.slot, t.start(k.p, g, &room, k.now).States)
	}
	return true
}

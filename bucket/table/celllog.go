package table

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/cell"
)

// The key of a cell.Log has a sliding window in place of its first counter. The window is one
// nanosecond longer than requested, because a hit still counts at its last instant.

// hasLog reports whether the key has a sliding window with usage. It advances the window to now.
func (k *cellKey) hasLog() bool {
	if k.slot == nil || k.group.logs == 0 {
		return false
	}
	var buf [MaxStates]bucket.State
	s := k.table.loadGroup(k.p, k.slot, k.group, &buf)
	s.Refill(k.now, 0)
	storeStates(k.slot, s.States)
	return s.States[0].Tokens < s.Limits[0].Burst
}

// logAsCells describes the key's sliding window in the form that cell.Log specifies.
func (k *cellKey) logAsCells() cell.Pair {
	if !k.hasLog() {
		return cell.Pair{}
	}
	state := [...]bucket.State{load(k.slot, 0)}
	s := bucket.Group{Limits: k.group.limits[:1], States: state[:], Log: k.p.windowLog()}
	oneMore, _ := s.Look(k.now, max(state[0].Tokens, 0)+1)
	count := s.Limits[0].Burst - state[0].Tokens
	return cell.Pair{
		{Exists: true, Value: count, Life: max(oneMore.RetryAfter-1, 0)},
		{Exists: true, Value: count, Life: oneMore.ResetAfter - 1},
	}
}

// applyToLog applies a cell.Log, or any operation on a key that has a sliding window.
func (k *cellKey) applyToLog(o *cell.Op) (out cell.Outcome) {
	switch {
	case o.Verb == cell.Delete && o.Index() == 0:
		out.Cells = k.logAsCells()
		k.table.resetSlot(k.p, k.slot, k.now)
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
	s := bucket.Group{Limits: k.group.limits[:1], States: state[:], Log: k.p.windowLog()}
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

// useLog gives the key the sliding window that o specifies, with room for one more log entry. It
// returns false if there is no room.
func (k *cellKey) useLog(o *cell.Op) bool {
	t, want := k.table, bucket.Limit{Algorithm: bucket.SlidingWindow, Count: o.Limit, Burst: o.Limit, Per: o.Life + 1}
	if k.slot != nil && k.group.limits[0] == want {
		return t.ensureLogRoom(k.p, k.group, k.now)
	}
	g, err := t.limits.Intern([]bucket.Limit{want, cellLimit(k.window())})
	if err != nil {
		return false
	}
	defer g.Release()
	switch {
	case !t.ensureLogRoom(k.p, g, k.now):
		return false
	case k.hasLog():
		t.adopt(k.p, k.slot, k.group, g, k.now)
		k.group = g
	case !k.use(g):
		return false
	default:
		var buf [MaxStates]bucket.State
		storeStates(k.slot, t.initialStates(k.p, g, &buf, k.now).States)
	}
	return true
}

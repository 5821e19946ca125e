package allowance

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/mutate"
)

// The exploration runs the real accounts, ledger and table in every order of these moves, up to some
// number of each. A message that is never delivered is lost, and a holder that makes no move is paused.

const explored = 32 // the quota, whose budget is 2

type moveKind int

const (
	free moveKind = iota // not bounded
	checks
	reports
	takes
	pauses
	moveKinds
)

type move struct {
	name string
	kind moveKind
	do   func(*run)
}

// A run is a world after some moves.
type run struct {
	*world
	made [moveKinds]int
	// forgiven is the usage that holders had not reported when they were written off.
	forgiven int64
	err      error
}

func movesFor(holders int) []move {
	moves := []move{
		{"the owner takes nearly all", takes, func(r *run) { r.take(max(r.level()-2, 1), true) }},
		{"the owner takes all", takes, func(r *run) { r.take(max(r.level(), 1), true) }},
		{"the owner takes all but one, and cannot wait", takes, func(r *run) { r.take(max(r.level()-1, 1), false) }},
		{"the owner supervises", free, func(r *run) { r.pass(0) }},
		{"a term passes", pauses, func(r *run) { r.pass(overdueAfter + 1) }},
		{"a long time passes", pauses, func(r *run) { r.pass(writeOffAfter + 1) }},
	}
	for i := range holders {
		add := func(name string, kind moveKind, do func(*run, *holder)) {
			moves = append(moves, move{fmt.Sprint(i, " ", name), kind, func(r *run) { do(r, r.holders[i]) }})
		}
		add("checks", checks, (*run).checkAt)
		add("commits", free, func(_ *run, h *holder) { h.end(true) })
		add("releases", free, func(_ *run, h *holder) { h.end(false) })
		add("sends", reports, func(r *run, h *holder) { r.send(h) })
		add("is heard", free, func(r *run, h *holder) { r.deliver(h, h.report) })
		add("is heard late", free, func(r *run, h *holder) { r.deliver(h, h.earlier) })
		add("gets the reply", free, func(r *run, h *holder) { r.receive(h) })
		add("is notified", free, func(_ *run, h *holder) { h.notice() })
	}
	return moves
}

func (r *run) checkAt(h *holder) {
	if h.held.entry == nil && r.check(h).Allowed && (h.session.overdue.Load() || h.session.shares == 0) {
		r.err = errors.New("a holder admits although the owner no longer waits for it")
	}
}

func (r *run) pass(d time.Duration) {
	r.now += d
	for _, h := range r.holders {
		before := h.session.shares
		r.owner.superviseOne(h.session.node, h.session)
		if h.session.shares < before {
			r.forgiven += h.admitted - h.charged + int64(h.held.cost)
		}
	}
}

func replay(holders int, moves []move, path []byte) *run {
	r := &run{world: newWorld(holders, []int64{0}, quota(explored))}
	for _, h := range r.holders {
		r.check(h)
		r.exchange(h)
	}
	for _, i := range path {
		r.made[moves[i].kind]++
		moves[i].do(r)
	}
	return r
}

// state encodes all that can affect later moves.
func (r *run) state() string {
	var b []byte
	add := func(values ...int64) {
		for _, v := range values {
			b = binary.AppendVarint(b, v)
		}
	}
	flags := func(values ...bool) { b = must(binary.Append(b, binary.BigEndian, values)) }
	add(int64(r.now), r.taken, r.forgiven, int64(r.owner.parts[0].hintFor(key).excludedUntil))
	p := r.promise()
	flags(p != nil, p != nil && p.recalling)
	for _, h := range r.holders {
		s, e := h.session, h.entries[key]
		add(h.admitted, h.charged, int64(h.epoch), int64(h.termEnd), int64(s.epoch), int64(s.number))
		add(int64(s.lastReport), int64(s.owedSince), int64(s.shares), int64(len(s.owed)), int64(len(s.misinformed)))
		add(int64(len(s.voided)))
		flags(h.notified, s.overdue.Load(), h.reply != nil, h.inFlight != nil, e != nil, e != nil && e.queued != 0)
		if s.shares > 0 {
			add(int64(p.shares[p.indexOf(s)].tokens))
		}
		if e != nil {
			b = append(b, e.left, e.held, e.spent, byte(e.intent))
		}
		if h.inFlight != nil {
			add(int64(h.inFlight.sent))
			b = append(append(b, h.report...), h.reply...)
		}
	}
	return string(b)
}

// verify checks a state, and then that it ends exactly once the faults stop.
func (r *run) verify() error {
	if p := r.promise(); p != nil && p.out > p.budget {
		return fmt.Errorf("%d tokens are promised, and the budget is %d", p.out, p.budget)
	}
	admitted := r.taken
	for _, h := range r.holders {
		h.end(true)
		admitted += h.admitted
	}
	if admitted > explored+r.forgiven {
		return fmt.Errorf("%d of %d tokens are admitted", admitted, explored)
	}
	for _, h := range r.holders {
		for range 4 {
			r.take(explored+1, true) // recalls all
			r.exchange(h)
		}
		if h.charged != h.admitted {
			return fmt.Errorf("a holder has admitted %d tokens, and was charged %d", h.admitted, h.charged)
		}
	}
	if r.promise() != nil {
		return errors.New("a recall does not end")
	}
	return r.err
}

func explore(t *testing.T, holders int, most [moveKinds]int) {
	moves := movesFor(holders)
	// A state is explored again only if it is reached with more moves of some kind left.
	seen := make(map[string][][moveKinds]int)
	for queue := [][]byte{nil}; len(queue) > 0; queue = queue[1:] {
		var made [moveKinds]int
		for _, i := range queue[0] {
			made[moves[i].kind]++
		}
		for i, m := range moves {
			if m.kind != free && made[m.kind] == most[m.kind] {
				continue
			}
			path := append(slices.Clip(queue[0]), byte(i))
			r := replay(holders, moves, path)
			state := r.state()
			if r.err == nil && slices.ContainsFunc(seen[state], r.hasMadeAtLeast) {
				continue
			}
			if err := r.verify(); err != nil {
				for _, i := range path {
					t.Log(moves[i].name)
				}
				t.Fatal(err)
			}
			seen[state] = append(seen[state], r.made)
			queue = append(queue, path)
		}
	}
	t.Logf("%d states", len(seen))
}

func (r *run) hasMadeAtLeast(other [moveKinds]int) bool {
	for kind := checks; kind < moveKinds; kind++ {
		if r.made[kind] < other[kind] {
			return false
		}
	}
	return true
}

func TestAllInterleavings(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	t.Run("one", func(t *testing.T) {
		explore(t, 1, [moveKinds]int{checks: 2, reports: 2, takes: machine.Few(1, 2), pauses: 1})
	})
	t.Run("two", func(t *testing.T) {
		machine.Exhaustive(t)
		explore(t, 2, [moveKinds]int{checks: 2, reports: 2, takes: 1, pauses: 1})
	})
}

func TestMutants(t *testing.T) {
	var mutants []mutate.Mutant
	for _, m := range [][4]string{
		{"the owner takes promised tokens", "guard.go", "room-op.Cost >= p.out", "room-op.Cost >= 0"},
		{"so does a check that cannot wait", "guard.go", "l.assumeSpent(op, g, p.out, now)", "l.assumeSpent(op, g, 0, now)"},
		{"a holder spends after its term", "account.go", "case now >= a.termEnd:", "case false:"},
		{"the term begins with the reply", "exchange.go", "a.termEnd = x.sent +", "a.termEnd = now +"},
		{"a repeated report is charged again", "answer.go", "q.number <= s.number", "q.number < s.number"},
	} {
		edit := mutate.Edit{File: m[1], Old: m[2], New: m[3]}
		mutants = append(mutants, mutate.Mutant{Rule: m[0], Test: "TestAllInterleavings/one", Edits: []mutate.Edit{edit}})
	}
	mutate.Run(t, ".", mutants)
}

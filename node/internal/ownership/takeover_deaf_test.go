package ownership

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestDeafMemberLosesPartitions: a member whom all hear and who hears nobody can't decide, so
// others have to take over from it; and when it hears again it is a member like the others.
func TestDeafMemberLosesPartitions(t *testing.T) {
	for deaf := range 5 {
		w := newWorld(worldConfig{
			seed: uint64(deaf), partitions: 8, capacity: 50, rate: 50, least: ms / 5, most: 2 * ms, unreachable: "deny", forget: 60 * sec,
		})
		w.boot(5)
		w.run(sec)
		held := w.hosts[name(deaf)].m.Holdings()
		w.oneWayFrom(name(deaf), true)
		owned := func() bool { return w.isOwnedWithout(name(deaf)) }
		if !w.runUntil(10*sec, owned) {
			t.Errorf("%s, which held %d, is deaf, and not all has an owner", name(deaf), held)
		}
		w.oneWayFrom(name(deaf), false)
		if !w.runUntil(10*sec, func() bool { return w.unsettled() == "" }) {
			t.Errorf("%s hears again: %s", name(deaf), w.unsettled())
		}
		if w.wrong != "" {
			t.Error(w.wrong)
		}
	}
}

// oneWayFrom has nothing reach a node, or all again.
func (w *world) oneWayFrom(to string, cut bool) {
	for _, id := range w.ids {
		if id != to {
			w.oneWay(id, to, cut)
		}
	}
}

// TestDeafSurvivorsAcknowledgeEachOther checks that the survivors of a lost quorum, which are all
// deaf, still acknowledge each other.
func TestDeafSurvivorsAcknowledgeEachOther(t *testing.T) {
	v := newVoting(t, "a", "b", "c")
	hb := v.names(4)
	hb.Deaf = true
	v.Tick(v.now)
	v.Take()
	if !v.isDeaf(v.now) {
		t.Fatal("it has heard nobody for an hour, and is not deaf")
	}
	v.says("b", hb, ack())
	v.hear("c")
	v.Tick(v.now)
	v.says("b", hb, (*Ack)(nil)) // there is a quorum without b
}

// A deaf owner keeps renewing its lease until it notices, so its takeover is later than after a crash.
func TestDeafOwnerTakeoverTime(t *testing.T) {
	machine.Sweep(t)
	for isQuiet, bound := range map[bool]time.Duration{false: 2 * sec, true: 6 * sec} {
		for seed := range uint64(2) {
			w := newQuietWorld(t, seed, 3+2*int(seed))
			if w.hosts[name(1)].staysQuick = !isQuiet; !isQuiet {
				w.run(w.now + 5*sec)
			}
			w.oneWayFrom(name(0), true)
			if !w.runUntil(bound, func() bool { return w.isOwnedWithout(name(0)) }) {
				t.Errorf("quiet %t, seed %d: no takeover within %v", isQuiet, seed, bound)
			}
			w.sound(t)
		}
	}
}

// isOwnedWithout reports whether every partition has one decider, which is not the given node.
func (w *world) isOwnedWithout(id string) bool {
	for part := range w.cfg.partitions {
		if d := w.deciders(part); len(d) != 1 || d[0].id == id {
			return false
		}
	}
	return true
}

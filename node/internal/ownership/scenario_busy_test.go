package ownership

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// newBusyWorld returns n settled members, for which each message takes some time.
func newBusyWorld(n int, cost time.Duration) *world {
	w := newWorld(worldConfig{
		seed: 1, partitions: 16, capacity: 5, rate: 1, load: 2, least: ms / 5, most: 2 * ms, drift: 0.01,
		unreachable: "deny", forget: 60 * sec, settle: sec,
	})
	w.boot(n)
	for _, h := range w.hosts {
		h.cpu.cost = cost
	}
	w.run(2 * sec)
	return w
}

func (w *world) setLag(lag time.Duration) {
	for _, h := range w.hosts {
		h.cpu.lag = lag
	}
}

// staysSettled reports whether each partition has one decider for the given time.
func (w *world) staysSettled(d time.Duration) bool {
	return !w.runUntil(d, func() bool { return w.unsettled() != "" })
}

func TestBusyMembersKeepDeciding(t *testing.T) {
	machine.Sweep(t)
	for _, lag := range []time.Duration{300 * ms, 2 * sec} {
		w := newBusyWorld(3, ms/10)
		w.setLag(lag)
		w.run(w.now + 3*lag)
		if !w.staysSettled(20*sec) || w.losses() > 0 {
			t.Errorf("lag %v: %d losses; %s", lag, w.losses(), w.unsettled())
		}
		w.setLag(0)
		w.run(w.now + 25*sec) // the slack falls, and the longest lease ends
		w.crash(name(0))
		w.eventually(t, 500*ms)
		w.sound(t)
	}
}

func TestCrashOfBusyMember(t *testing.T) {
	w := newBusyWorld(3, ms/10)
	w.setLag(200 * ms)
	w.run(w.now + 5*sec)
	w.crash(name(0))
	w.eventually(t, 2800*ms+10*200*ms) // the lease, and five round trips
	w.sound(t)
}

// TestJoinsAfterSpike: the second join waits until voters know that no lease of the first list is
// in use.
func TestJoinsAfterSpike(t *testing.T) {
	for _, lag := range []time.Duration{300 * ms, 1300 * ms} {
		w := newBusyWorld(3, ms/10)
		w.setLag(lag)
		w.run(w.now + 10*sec)
		w.setLag(0)
		w.run(w.now + 6*sec)
		first, second := w.start(name(10)), w.start(name(11))
		if !w.runUntil(sec, func() bool { return first.m.Member() && second.m.Member() }) {
			t.Errorf("after a lag of %v, two nodes have not joined within a second", lag)
		}
		w.sound(t)
	}
}

func TestBriefOutageCostsNoPartition(t *testing.T) {
	machine.Sweep(t)
	w := newBusyWorld(12, ms/2)
	for i, a := range w.ids {
		for _, b := range w.ids[:i] {
			w.both(a, b, true)
			w.after(w.between(1500*ms, 2500*ms), func() { w.both(a, b, false) })
		}
	}
	w.run(w.now + 2500*ms)
	w.eventually(t, sec)
	if !w.staysSettled(4*sec) || w.losses() > 0 {
		t.Errorf("%d losses; %s", w.losses(), w.unsettled())
	}
}

func TestQuestionsBackOff(t *testing.T) {
	v := newVoting(t, "a", "b", "c")
	v.learnClaim(v.now, 0, Claim{Epoch{1, 10}, "c"})
	v.learnClaim(v.now, 1, Claim{Epoch{1, 10}, "c"})
	asked := make(map[string]int)
	for range 1000 {
		v.after(10 * ms)
		v.Receive(v.now, "b", v.names())
		v.Tick(v.now)
		for _, e := range v.Take().Send {
			if _, ok := e.Message.(*LossVote); ok {
				asked[e.To]++
			}
		}
	}
	if asked["b"] < 20 || asked["b"] > 50 || asked["c"] > 0 {
		t.Errorf("questions in 10 s: %v, want 20 to 50 for b, and none for the silent c", asked)
	}
}

func TestSlowMemberYields(t *testing.T) {
	machine.Sweep(t)
	w := newBusyWorld(3, ms/10)
	slow := w.hosts[name(0)]
	share := slow.m.Holdings()
	for range 3 { // bursts of load
		slow.cpu.lag = 300 * ms
		w.run(w.now + 8*sec)
		if held, ownerSlack := slow.m.Holdings(), w.hosts[name(1)].m.pacing.ownerSlack; held > 0 || ownerSlack > 0 {
			t.Fatalf("the slow member holds %d partitions, and another waits %v longer", held, ownerSlack)
		}
		slow.cpu.lag = 0
		w.run(w.now + 15*sec)
	}
	w.run(w.now + 20*sec)
	if c := slow.m.Counters(); int(c.Given) != share || int(c.Received) != share || w.losses() > 0 {
		t.Errorf("%+v and %d losses, want %d partitions to move once each way", c, w.losses(), share)
	}
	w.sound(t)
}

func TestBusyMembersAreReplaced(t *testing.T) {
	machine.Sweep(t)
	w := newBusyWorld(3, ms/10)
	for i := range 3 {
		w.setLag(500 * ms)
		w.start(name(10 + i))
		w.eventually(t, 10*sec)
		w.leave(name(i))
		w.eventually(t, 15*sec)
	}
	if w.losses() > 0 {
		t.Errorf("%d losses", w.losses())
	}
	w.sound(t)
}

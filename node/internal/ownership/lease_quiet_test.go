package ownership

import (
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func hasQuietLease(h *host) bool { return h.time() < h.m.lease.quietUntil }

func (w *world) countHosts(is func(*host) bool) (n int) {
	for _, id := range w.living() {
		if is(w.hosts[id]) {
			n++
		}
	}
	return n
}

// newQuietWorld returns n members that all rest.
func newQuietWorld(t *testing.T, seed uint64, n int) *world {
	t.Helper()
	w := newWorld(worldConfig{
		seed: seed, partitions: 16, capacity: 5, rate: 1, load: 2, least: ms / 5, most: 2 * ms, drift: 0.01,
		unreachable: "deny", forget: 60 * sec, settle: sec, heal: 5 * sec, mayRest: true,
	})
	w.boot(n)
	w.run(calmAfter + 3*sec + w.between(0, sec))
	if resting := w.countHosts(func(h *host) bool { return h.m.IsResting() }); resting != n {
		t.Fatalf("%d of %d members rest", resting, n)
	}
	return w
}

func TestQuietMembersSendOneHeartbeatASecond(t *testing.T) {
	machine.Sweep(t)
	w := newQuietWorld(t, 1, 5)
	m := w.hosts[name(0)].m
	before := m.seq
	isSlow := func(h *host) bool { return h.m.Slack() > 0 || h.m.IsShort(h.time()) }
	if w.runUntil(60*sec, func() bool { return w.unsettled() != "" || w.countHosts(isSlow) > 0 }) {
		t.Errorf("%d members seem to be busy; %s", w.countHosts(isSlow), w.unsettled())
	}
	if sent := m.seq - before; sent < 59 || sent > 62 || w.degraded > 0 {
		t.Errorf("%d heartbeats in a minute, and %d checks without an answer", sent, w.degraded)
	}
	w.sound(t)
}

func TestOnlyTheFirstCrashIsSlow(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(5) {
		w := newQuietWorld(t, seed, 5)
		w.crash(name(0))
		w.eventually(t, 3500*ms)
		w.crash(name(1))
		w.eventually(t, 500*ms)
		w.sound(t)
	}
}

func TestBriefLagKeepsTheQuietPeriod(t *testing.T) {
	machine.Sweep(t)
	w := newQuietWorld(t, 1, 5)
	w.hosts[name(0)].cpu.reported = 40 * ms
	w.run(w.now + 4300*ms)
	if n := w.countHosts(hasQuietLease); n != 5 || w.degraded > 0 {
		t.Errorf("%d members have a quiet lease, and %d checks got no answer", n, w.degraded)
	}
	w.sound(t)
}

func TestEventsEndTheQuietPeriod(t *testing.T) {
	machine.Sweep(t)
	for event, do := range map[string]func(*world, *host){
		"join":      func(w *world, _ *host) { w.start(name(10)) },
		"leave":     func(w *world, h *host) { w.leave(h.id) },
		"lag":       func(_ *world, h *host) { h.cpu.reported = 400 * ms },
		"activity":  func(_ *world, h *host) { h.m.NoteActivity(h.time()) },
		"objection": func(_ *world, h *host) { h.staysQuick = true },
	} {
		w := newQuietWorld(t, 1, 5)
		do(w, w.hosts[name(0)])
		w.run(w.now + 4300*ms) // a pause, and the rest of a lease
		if n := w.countHosts(hasQuietLease); n > 0 || w.degraded > 0 {
			t.Errorf("%s: %d members have a quiet lease, and %d checks got no answer", event, n, w.degraded)
		}
		w.sound(t)
	}
}

func TestOneMemberKeepsAllQuick(t *testing.T) {
	machine.Sweep(t)
	w := newQuietWorld(t, 1, 3)
	w.hosts[name(0)].staysQuick = true
	w.run(w.now + 3*calmAfter)
	w.crash(name(1))
	w.eventually(t, 500*ms)
	w.sound(t)
}

func TestJoinsAfterQuietPeriod(t *testing.T) {
	w := newQuietWorld(t, 1, 3)
	first, second := w.start(name(10)), w.start(name(11))
	if !w.runUntil(sec, func() bool { return first.m.Member() && second.m.Member() }) {
		t.Error("two nodes have not joined within a second")
	}
	w.sound(t)
}

func TestLateHeartbeatOfFormerMemberIsForgotten(t *testing.T) {
	machine.Sweep(t)
	w := newQuietWorld(t, 1, 3)
	h := w.hosts[name(0)]
	h.m.Receive(h.time(), "gone", &Heartbeat{Incarnation: 1, Seq: 1, State: Leaving, Digest: 1})
	h.flush()
	if w.run(w.now + 2*calmAfter); !h.m.IsResting() {
		t.Error("the member does not rest again")
	}
}

func TestStepsDuringAPauseAreNoOutage(t *testing.T) {
	machine.Sweep(t)
	w := newQuietWorld(t, 1, 3)
	h := w.hosts[name(0)]
	for range 20 { // at each phase of the pause
		w.run(w.now + 1050*ms)
		h.m.Peers(h.time(), h.m.peers)
		h.m.FoundAlone(h.time())
		if h.flush(); h.m.isDeaf(h.restsUntil) {
			t.Fatalf("at %v, the next heartbeat will report an outage", w.now)
		}
	}
}

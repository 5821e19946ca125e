package ownership

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// diskScenarios have nodes come back when nobody else can tell them who the members were.
var diskScenarios = []scenario{
	{name: "all at once", mindful: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() {
			for i := range n {
				w.after(span(r, 0, 30), func() { w.crash(name(i)) })
				w.after(span(r, 100, 3000), func() { w.restart(name(i)) })
			}
		})
		return 5 * sec
	}},
	{name: "most at once, beside a cut", mindful: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		side := some(r, w.ids, 1+r.IntN(n/2))
		w.after(sec, func() { w.splitFor(side, span(r, 500, 4000)) })
		for _, i := range r.Perm(n)[:n/2+1] {
			at := span(r, 900, 2500)
			w.after(at, func() { w.crash(name(i)) })
			w.after(at+span(r, 10, 1000), func() { w.restart(name(i)) })
		}
		return 6 * sec
	}},
	{name: "all at once, as members change", mindful: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() {
			w.start(name(101))
			w.leave(name(r.IntN(n)))
		})
		at := sec + span(r, 0, 700)
		w.after(at, func() {
			for _, id := range w.living() {
				w.crash(id)
				w.after(span(r, 100, 2000), func() { w.restart(id) })
			}
		})
		return at + 4*sec
	}},
}

// nodes are those that tests start, in the order of their ids.
var nodes = []string{name(0), name(1), name(2), name(3), name(4), name(5), name(6)}

// together has nodes with disks make a cluster, and keep who its members are.
func together(t *testing.T, w *world, ids ...string) {
	t.Helper()
	w.cfg.disk, w.cfg.expect = true, len(ids)
	for _, id := range ids {
		w.start(id)
	}
	w.eventually(t, 10*sec)
	w.run(w.now + sec)
	w.cfg.expect = 0
}

// TestFullRestartResumesWithQuorum: when all have ended, those who come back go on as soon as they
// are more than half of the members; fewer never do, but that an operator forgets the others. Who
// has left is not waited for, and waits for nobody.
func TestFullRestartResumesWithQuorum(t *testing.T) {
	machine.Heavy(t)
	for n := 2; n <= 5; n++ {
		for back := 1; back <= n; back++ {
			w := nursery(uint64(10*n + back))
			together(t, w, nodes[:n]...)
			for i := range n {
				w.crash(name(i))
			}
			first := w.rand.IntN(n)
			for i := range back {
				w.restart(name((first + i) % n))
			}
			began := w.now
			w.runUntil(60*sec, func() bool { return len(w.deciders(0)) > 0 })
			took := w.now - began
			if enough := 2*back > n; enough != (took < 3*sec) || !enough && took < 60*sec {
				t.Errorf("%d of %d decide after %v", back, n, took)
			} else if enough {
				t.Logf("%d of %d decide after %v", back, n, took)
			} else {
				h := w.hosts[name(first)]
				if wait, text := h.m.Waits(h.time()); wait != WaitFormer {
					t.Errorf("%d of %d: %s", back, n, text)
				}
				for i := back; i < n; i++ { // it is enough to tell one, until those who are there are more than half of the rest
					if wait, _ := h.m.Waits(h.time()); wait != WaitFormer {
						break
					}
					if !h.m.ForgetMember(h.time(), name((first+i)%n)) {
						t.Errorf("%d of %d: %s does not forget", back, n, h.id)
					}
					h.flush()
				}
				w.eventually(t, 10*sec)
			}
			for i := range n {
				w.restart(name(i))
			}
			w.eventually(t, 10*sec)
			w.sound(t)
		}
	}
}

// TestNodeThatLeftRestartsAsNew: who has left comes back like a new node.
func TestNodeThatLeftRestartsAsNew(t *testing.T) {
	w := nursery(1)
	w.cfg.join = sec
	together(t, w, nodes[:3]...)
	if len(w.hosts[name(0)].members) != 3 {
		t.Errorf("its disk has %q", w.hosts[name(0)].members)
	}
	for i := range 3 {
		w.leave(name(i))
		w.runUntil(10*sec, func() bool { return !w.hosts[name(i)].alive })
	}
	w.restart(name(0))
	w.start(name(7))
	w.eventually(t, 10*sec)
}

// TestFormerMemberJoinsNewCluster: who was down when all others left, and meets a cluster that some
// of them have founded since, joins that, and it goes on deciding meanwhile.
func TestFormerMemberJoinsNewCluster(t *testing.T) {
	machine.Sweep(t)
	w := nursery(4)
	w.cfg.forget = 60 * sec
	together(t, w, nodes[:7]...)
	w.crash(name(0))
	w.run(w.now + 5*sec)
	for i := 1; i < 7; i++ {
		w.leave(name(i))
		if !w.runUntil(30*sec, func() bool { return !w.hosts[name(i)].alive }) {
			t.Fatalf("%s does not leave", name(i))
		}
	}
	w.cfg.expect = 2
	w.start(name(1))
	w.start(name(2))
	w.eventually(t, 20*sec)
	w.restart(name(0))
	for end := w.now + 20*sec; w.now < end; w.run(w.now + 100*ms) {
		if len(w.deciders(0)) == 0 && w.now > end-15*sec {
			t.Fatalf("nobody decides: %s", w.unsettled())
		}
	}
	w.eventually(t, 10*sec)
}

// TestRestartWhileSurvivorHasAuthority: one that lives on is cut off at the moment when all others
// end, and still has authority when they are back.
func TestRestartWhileSurvivorHasAuthority(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(10) {
		w := nursery(seed)
		w.cfg.disk = true
		w.boot(3)
		w.run(2 * sec)
		w.split(only(name(0)), true)
		for _, id := range []string{name(1), name(2)} {
			w.crash(id)
			w.restart(id)
		}
		w.runUntil(5*sec, func() bool { return len(w.deciders(0)) > 0 && w.deciders(0)[0].id != name(0) })
		w.run(w.now + sec)
		w.split(only(name(0)), false)
		w.eventually(t, 10*sec)
		w.sound(t)
	}
}

// TestNewNodeDoesNotFoundWithFormerMember: a new node does not found a cluster with who waits for
// the members of before.
func TestNewNodeDoesNotFoundWithFormerMember(t *testing.T) {
	w := nursery(5)
	w.cfg.join = sec
	together(t, w, nodes[1:4]...)
	for _, id := range nodes[1:4] {
		w.crash(id)
	}
	w.start(name(0))
	w.restart(name(1))
	w.run(w.now + 20*sec)
	if n := len(w.deciders(0)); n > 0 {
		t.Errorf("%d decide, and two of three members of before may do so elsewhere", n)
	}
	w.restart(name(2))
	w.eventually(t, 10*sec)
}

// TestFullRestartWithMemberCutOff: one is cut off from the others just as all come back.
func TestFullRestartWithMemberCutOff(t *testing.T) {
	machine.Sweep(t)
	for at := 100 * ms; at <= 2*sec; at += 190 * ms {
		w := nursery(uint64(at))
		w.cfg.disk = true
		w.boot(3)
		w.run(2 * sec)
		for i := range 3 {
			w.crash(name(i))
		}
		for i := range 3 {
			w.restart(name(i))
		}
		w.run(w.now + at)
		out := only(name(int(at/ms) % 3))
		w.split(out, true)
		if !w.runUntil(10*sec, func() bool { return len(w.deciders(0)) > 0 }) {
			t.Errorf("cut after %v: nobody decides", at)
		}
		w.run(w.now + 3*sec)
		w.split(out, false)
		w.eventually(t, 10*sec)
		w.sound(t)
	}
}

// TestFirstResumedMemberCrashes crashes the member that resumes first, permanently and soon afterwards.
func TestFirstResumedMemberCrashes(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(10) {
		w := nursery(seed)
		w.cfg.disk, w.cfg.forget = true, 3*sec
		w.boot(3)
		w.run(2 * sec)
		for i := range 3 {
			w.crash(name(i))
		}
		for i := range 3 {
			w.restart(name(i))
		}
		w.runUntil(10*sec, func() bool { return w.hosts[name(0)].m.recovered })
		w.run(w.now + w.between(0, sec))
		w.crash(name(0))
		if !w.runUntil(20*sec, func() bool { return len(w.deciders(0)) > 0 }) {
			t.Errorf("seed %d: nobody decides", seed)
		}
		w.sound(t)
	}
}

// TestLeaveWhileCutOffKeepsMembership: who is told to end while it is cut off has not left the
// others, and waits for them when it is back; so does the first node, which knows no other seeds
// than itself.
func TestLeaveWhileCutOffKeepsMembership(t *testing.T) {
	machine.Sweep(t)
	for n := 1; n <= 2; n++ {
		w := nursery(uint64(n))
		w.cfg.disk, w.cfg.forget = true, 3600*sec
		w.alone[name(0)] = true
		w.boot(2*n + 1)
		w.run(2 * sec)
		out := only(w.ids[:n]...)
		w.split(out, true)
		w.run(w.now + 3*sec)
		for id := range out {
			w.leave(id)
		}
		for id := range out {
			if !w.runUntil(10*sec, func() bool { return !w.hosts[id].alive }) {
				w.crash(id)
			}
			w.restart(id)
		}
		w.run(w.now + 20*sec)
		w.split(out, false)
		w.eventually(t, 10*sec)
		w.sound(t)
	}
}

// TestLastMemberRestartsAlone: the last member goes on though those whom it was to join have left.
func TestLastMemberRestartsAlone(t *testing.T) {
	w := nursery(1)
	w.cfg.join = sec
	together(t, w, nodes[:2]...)
	w.leave(name(1))
	w.runUntil(10*sec, func() bool { return !w.hosts[name(1)].alive })
	w.run(w.now + sec)
	w.crash(name(0))
	w.restart(name(0))
	w.eventually(t, 10*sec)
}

// TestRollingRestartWithDeadMember restarts two of three members in turn, while the third is
// permanently gone. The leaving member must have it removed, or the last one would have no quorum.
func TestRollingRestartWithDeadMember(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(10) {
		w := nursery(seed)
		w.cfg.forget = 3600 * sec
		w.boot(3)
		w.run(2 * sec)
		w.crash(name(int(seed % 3)))
		w.run(w.now + w.between(600*ms, 2*sec)) // it is known to be silent
		for i := range 3 {
			id := name(i)
			if !w.hosts[id].alive {
				continue
			}
			w.leave(id)
			if !w.runUntil(10*sec, func() bool { return !w.hosts[id].alive }) {
				t.Fatalf("seed %d: %s does not leave", seed, id)
			}
			w.start(id)
			w.eventually(t, 10*sec)
		}
		w.sound(t)
	}
}

// TestConfirmedLossSurvivesRestart: who was given up for lost while it was paused, and wakes as the
// others have ended and are back, does not go on with what it had: they have taken that over, and
// decided with it since.
func TestConfirmedLossSurvivesRestart(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(5) {
		w := nursery(seed)
		together(t, w, nodes[:3]...)
		asleep := w.hosts[nodes[0]]
		w.pause(asleep.id, 3*sec)
		w.run(w.now + 2900*ms)
		for _, id := range nodes[1:3] {
			w.crash(id)
			w.restart(id)
		}
		w.eventually(t, 10*sec)
		if asleep.m.counters.Renewals == 0 {
			t.Errorf("seed %d: %v goes on with all that it had", seed, asleep.m.self)
		}
		w.sound(t)
	}
}

// TestDisklessMembersAreNotAwaited crashes five members, of which those without a disk are replaced.
func TestDisklessMembersAreNotAwaited(t *testing.T) {
	for _, c := range []struct {
		disks, back int
		resumes     bool
	}{{1, 1, true}, {2, 2, true}, {3, 2, true}, {2, 1, false}, {4, 2, false}} {
		w := nursery(1)
		w.cfg.join, w.cfg.diskless = 3*sec, nodes[c.disks:]
		together(t, w, nodes[:5]...)
		for _, id := range nodes[:5] {
			w.crash(id)
		}
		for _, id := range nodes[:c.back] {
			w.restart(id)
		}
		w.start(nodes[5])
		decides := func() bool { return len(w.deciders(0)) > 0 }
		if w.runUntil(w.cfg.join-100*ms, decides) {
			t.Errorf("%+v: a node decides before JoinTimeout", c)
		}
		if got := w.runUntil(3*sec, decides); got != c.resumes {
			t.Errorf("%+v: resumed = %v", c, got)
		} else if h := w.hosts[nodes[0]]; got && h.m.InMinority(h.time()) {
			t.Errorf("%+v: it resumes as a minority", c)
		}
		for _, id := range nodes[c.back:c.disks] {
			w.restart(id)
		}
		w.runUntil(10*sec, func() bool { return w.hosts[nodes[5]].m.Member() })
		if !w.hosts[nodes[5]].m.Member() {
			t.Errorf("%+v: the new node has not joined", c)
		}
		w.sound(t)
	}
}

// TestRunningDisklessMembersKeepDeciding restarts the only member with a disk. It must not decide beside the
// others if it reaches them, and must yield to them after a network partition.
func TestRunningDisklessMembersKeepDeciding(t *testing.T) {
	for _, isCutOff := range []bool{false, true} {
		w := nursery(2)
		w.cfg.join, w.cfg.diskless = sec, nodes[1:]
		together(t, w, nodes[:3]...)
		lineage := w.hosts[nodes[1]].m.Lineage()
		w.crash(nodes[0])
		w.split(only(nodes[0]), isCutOff)
		w.restart(nodes[0])
		w.run(w.now + 5*sec)
		if got := w.hosts[nodes[0]].m.Lineage(); isCutOff == (got == lineage) {
			t.Errorf("cut off: %v; it has the lineage %d, and the others %d", isCutOff, got, lineage)
		}
		w.split(only(nodes[0]), false)
		w.eventually(t, 10*sec)
		if got := w.hosts[nodes[0]].m.Lineage(); got != lineage {
			t.Errorf("cut off: %v; the cluster has the lineage %d, want that of the running members", isCutOff, got)
		}
	}
}

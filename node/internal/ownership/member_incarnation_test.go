package ownership

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestLossConfirmedByMinorityKeepsPartitions: a member that a minority has given up for lost, in a
// cut that left it a quorum, keeps what it holds and is acknowledged by all again, so that any
// other may leave afterwards.
func TestLossConfirmedByMinorityKeepsPartitions(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(max(someRuns(t), 10)) {
		w := newWorld(worldConfig{
			seed: seed, partitions: 8, capacity: 50, rate: 50, load: 2, least: ms / 5, most: 2 * ms, drift: 0.01, unreachable: "deny",
			forget: 3 * sec, tracing: *traceFlag,
		})
		w.boot(5)
		w.run(sec)
		owner := w.hosts[w.ownerOf(int(seed%8))]
		was := owner.m.self
		var some, rest []string
		for _, id := range w.ids {
			switch {
			case id == owner.id:
			case len(some) < 2:
				some = append(some, id)
			default:
				rest = append(rest, id)
			}
		}
		for _, id := range some {
			w.both(owner.id, id, true)
		}
		w.run(w.now + w.between(600*ms, 1200*ms))
		lost := 0
		for _, id := range some {
			if w.hosts[id].m.voter.isLost(was) {
				lost++
			}
			w.both(owner.id, id, false)
		}
		if lost == 0 || owner.m.self != was || !owner.m.hasAuthority(owner.time()) {
			t.Fatalf("seed %d: %d of a minority have confirmed the loss of %v, which is %v", seed, lost, was, owner.m.self)
		}
		w.run(w.now + w.between(200*ms, 1200*ms))
		degraded := w.degraded
		w.log("leaves begin")
		for _, id := range rest {
			w.leave(id)
			if !w.runUntil(5*time.Second, func() bool { return !w.hosts[id].alive }) {
				t.Fatalf("seed %d: %s does not leave", seed, id)
			}
		}
		w.run(w.now + sec)
		if n := w.degraded - degraded; n > 0 || w.oracle.most() > 0 || w.wrong != "" || w.unsettled() != "" {
			t.Errorf("seed %d: %d checks by rule, %.0f too much; %s; %s", seed, n, w.oracle.most(), w.wrong, w.unsettled())
			for _, l := range w.trace {
				t.Log(l)
			}
		}
	}
}

// TestRenewedHeirStaysHeir checks that an heir stays elected if it becomes a new incarnation before
// its claim.
func TestRenewedHeirStaysHeir(t *testing.T) {
	heir, voter := newVoting(t, "a", "b", "c", "d", "e"), newVoting(t, "b", "a", "c", "d", "e")
	heir.holds(4)
	heir.acked("b", 10, heir.sends())
	heir.acked("c", 10, heir.seq)
	voter.after(2 * sec)
	inherits := []Heir{{1, 4, Member{"a", 10}}}
	voter.says("a", &LossVote{Member{"e", 10}, voter.list.digest, inherits}, &LossVoteGranted{Member{"e", 10}, voter.list.digest, inherits})
	heir.Receive(heir.now, "b", &Inherit{Member{"e", 10}, inherits})
	heir.Receive(heir.now, "d", &Evicted{10})
	heir.after(noCopyTimeout + 10*ms)
	heir.Tick(heir.now)
	heir.after(minHeartbeatGap)
	heir.Tick(heir.now)
	claims := 0
	for _, e := range heir.Take().Send {
		if hb, ok := e.Message.(*Heartbeat); ok && e.To == "b" && hb.Incarnation == 11 {
			voter.says("a", hb, &Ack{Incarnation: 11, Seq: hb.Seq})
			claims = len(hb.Claims)
		}
	}
	if claims != 2 {
		t.Errorf("%v claims %d partitions, want what it held and what it has inherited", heir.self, claims)
	}
}

// TestRenewalWaitsForFrozenTransfer: who gives something away does that first. Copies are of what
// it was, and made anew.
func TestRenewalWaitsForFrozenTransfer(t *testing.T) {
	v := newVoting(t, "a", "b", "c")
	v.holds(4)
	v.acked("b", 10, v.sends())
	h := v.parts[0].held
	h.to, h.frozen = Member{"c", 10}, true
	if v.Receive(v.now, "c", &Evicted{10}); v.self.Incarnation != 10 {
		t.Errorf("it goes on as %v, and nobody knows who has frozen the partition", v.self)
	}
	h.to, h.frozen, h.replica.seq = Member{}, false, 5
	if v.Receive(v.now, "c", &Evicted{10}); v.self.Incarnation != 11 || v.parts[0].held != h || h.replica.seq != 0 {
		t.Errorf("it is %v, and has made %d copies", v.self, h.replica.seq)
	}
}

// TestIncarnationRisesAfterClockStepsBack: a member comes back as an older incarnation than one
// that some have known, or have confirmed lost. It is none of those again, and does not climb to
// them step by step.
func TestIncarnationRisesAfterClockStepsBack(t *testing.T) {
	machine.Sweep(t)
	for _, c := range []struct {
		restarts int
		lost     bool // for one of the others
	}{{1, false}, {2, false}, {1, true}} {
		w := nursery(3)
		w.cfg.forget = 3600 * sec
		w.boots = 1000
		w.boot(5)
		w.run(2 * sec)
		if c.lost {
			w.both(name(0), name(4), true)
			w.run(w.now + 1500*ms)
			w.both(name(0), name(4), false)
			w.run(w.now + sec)
		}
		for range c.restarts {
			w.crash(name(0))
			w.boots = 500
			w.restart(name(0))
			w.run(w.now + 5*sec)
		}
		w.eventually(t, 10*sec)
		if n := w.hosts[name(0)].m.self.Incarnation & 0xffff; n > 5 {
			t.Errorf("%+v: it has gone on %d times", c, n)
		}
	}
}

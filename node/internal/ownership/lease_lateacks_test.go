package ownership

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/test/machine"
)

func lacksAuthority(h *host) bool { return !h.m.hasAuthority(h.time()) }

// framesPerLink runs the world for a minute, and returns how many frames a member has sent to another each second.
func (w *world) framesPerLink() float64 {
	count := func() (frames int) {
		for _, h := range w.hosts {
			frames += h.frames
		}
		return frames
	}
	before, n := count(), len(w.hosts)
	w.run(w.now + 60*sec)
	return float64(count()-before) / float64(60*n*(n-1))
}

func TestAcknowledgementsTravelWithHeartbeats(t *testing.T) {
	machine.Sweep(t)
	// Two members need each other's vote, so they acknowledge at once.
	for n, want := range map[int]float64{2: 2, 3: 1, 4: 1, 10: 1} {
		w := newQuietWorld(t, 1, n)
		if got := w.framesPerLink(); got < 0.95*want || got > 1.05*want || w.degraded > 0 {
			t.Errorf("%d members: %.2f frames a second on each link, want %v; %d checks got no answer", n, got, want, w.degraded)
		}
		if slow := w.countHosts(func(h *host) bool { return h.m.pacing.slack > 0 }); slow > 0 {
			t.Errorf("%d members: %d take late acknowledgements for load", n, slow)
		}
		w.sound(t)
	}
}

func TestLateAcknowledgementsWaitForTheClusterVersion(t *testing.T) {
	machine.Sweep(t)
	w := newQuietWorld(t, 1, 3)
	for _, h := range w.hosts {
		h.isUnfinalized = true
		h.m.lateAcks.isAllowed = false
	}
	if got := w.framesPerLink(); got < 1.9 || got > 2.1 {
		t.Errorf("%.2f frames a second on each link, want a heartbeat and an acknowledgement", got)
	}
	w.sound(t)
}

// TestLostFramesCostNoAuthority loses one frame on every link to or from a member, which is more than the rule covers.
func TestLostFramesCostNoAuthority(t *testing.T) {
	machine.Sweep(t)
	for n := 2; n <= 5; n++ {
		w := newQuietWorld(t, uint64(n), n)
		for round := range 8 {
			victim := name(round % n)
			for _, other := range except(w.living(), victim) {
				from, to := other, victim
				if round%2 == 1 {
					from, to = to, from
				}
				w.hosts[from].losesNext = append(w.hosts[from].losesNext, to)
			}
			if w.runUntil(calmAfter+5*sec+w.between(0, sec), func() bool { return w.countHosts(lacksAuthority) > 0 }) {
				t.Fatalf("%d members, round %d: a member has lost its authority", n, round)
			}
		}
		w.sound(t)
	}
}

// offerBeat passes a heartbeat that allows a late acknowledgement from one resting member to another, and returns
// what the voter sends at once.
func offerBeat(owner, voter *host, claims []HeartbeatClaim) []Envelope {
	o := owner.m
	o.seq++
	voter.m.Receive(voter.time(), owner.id, &extendedBeat{
		&Heartbeat{
			Incarnation: o.self.Incarnation, Seq: o.seq, State: Active, Digest: o.digest(),
			Lineage: o.list.lineage.digest(), Claims: claims,
		},
		leaseTerms{extended: true, extension: quietExtension, quiet: quietExtension, isCalm: true, acksMayWait: true},
	})
	return voter.m.Take().Send
}

func hasAck(sent []Envelope) bool {
	return slices.ContainsFunc(sent, func(e Envelope) bool { _, ok := e.Message.(*Ack); return ok })
}

func TestVoteIsCastBeforeItsLateAcknowledgement(t *testing.T) {
	w := newQuietWorld(t, 1, 3)
	owner, voter := w.hosts[name(0)], w.hosts[name(1)]
	if sent := offerBeat(owner, voter, owner.m.claims(owner.time())); len(sent) > 0 {
		t.Fatalf("the voter sends %v at once", sent)
	}
	granted := voter.m.granted.current[owner.m.self]
	if want := voter.time() + bucket.Instant(3200*ms); granted.seq != owner.m.seq || granted.until < want {
		t.Errorf("the voter has granted %+v, want heartbeat %d until %v", granted, owner.m.seq, want)
	}
}

func TestAcknowledgementsThatCannotWait(t *testing.T) {
	machine.Sweep(t)
	for reason, send := range map[string]func(owner, voter *host) []Envelope{
		"a refusal": func(owner, voter *host) []Envelope {
			taken := voter.m.claims(voter.time())[0].Partition
			return offerBeat(owner, voter, []HeartbeatClaim{{Partition: taken}})
		},
		"a voter that lags": func(owner, voter *host) []Envelope {
			voter.m.pacing.slack = calmSlack
			return offerBeat(owner, voter, nil)
		},
		"an event at the voter": func(owner, voter *host) []Envelope {
			offerBeat(owner, voter, nil)
			voter.m.NoteActivity(voter.time())
			voter.m.Tick(voter.time() + bucket.Instant(10*ms))
			return voter.m.Take().Send
		},
	} {
		w := newQuietWorld(t, 1, 3)
		if !hasAck(send(w.hosts[name(0)], w.hosts[name(1)])) {
			t.Errorf("the acknowledgement waits despite %s", reason)
		}
	}
}

func TestMemberThatIsShortOfAuthorityWantsPromptAcknowledgements(t *testing.T) {
	h := newQuietWorld(t, 1, 3).hosts[name(0)]
	for left, want := range map[time.Duration]bool{1200 * ms: true, 1050 * ms: false} {
		t.Run(fmt.Sprint(left), func(t *testing.T) {
			h.m.authority = h.time() + bucket.Instant(left)
			if got := h.m.nextLeaseTerms(h.time()).acksMayWait; got != want {
				t.Errorf("acknowledgements may wait: %v, want %v", got, want)
			}
		})
	}
}

package owner

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/bans"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

func TestRelayKeepsTheOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newNodes(t, "a", "b")
		p := nodes[1].connect("sender")
		for _, step := range []struct {
			name      string
			check     protocol.Check
			remaining int64
		}{
			{"take", protocol.Check{Cost: 4}, 6},
			{"look", protocol.Check{Cost: 1, Look: true}, 6},
			{"refund", protocol.Check{Cost: 3, Refund: true}, 9},
			{"hold", holdOf(1, 2), 7},
			{"reserve", bookingOf(booking.Ask, 1, 5), 2},
			{"settle", bookingOf(booking.Settle, 1, 1), 6},
		} {
			step.check.Within = time.Second
			if a := p.ask(step.check); !a.Decision.Allowed || a.By != "a" || a.Number != 1 || a.Life != step.check.Life {
				t.Errorf("%s: %+v, want an admission by a", step.name, a)
			}
			nodes[0].wantRemaining(step.name, step.remaining)
		}
	})
}

func TestRelayKeepsTheCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newNodes(t, "a", "b")
		p := nodes[1].connect("sender")
		c := protocol.Check{Cost: 1, Conditional: true, Within: time.Second}
		if a := p.ask(c); a.Declined || !a.Decision.Allowed {
			t.Errorf("without a ban: %+v", a)
		}
		g, err := nodes[0].limits.Intern(limits)
		must(t, err)
		defer g.Release()
		_, _, err = nodes[0].Table.Take(0, bans.ID(key), g, nodes[0].cl.Now(), 1)
		must(t, err)
		if a := p.ask(c); !a.Declined {
			t.Errorf("with a ban: %+v", a)
		}
		nodes[0].wantRemaining("declined", 9)
	})
}

func TestRelayLimits(t *testing.T) {
	for _, tt := range []struct {
		name    string
		routes  [2]cluster.Route // of a and b; b receives the check
		check   protocol.Check
		relayed uint64
	}{
		{"routing loop", [2]cluster.Route{{Owner: 1}, {}}, protocol.Check{Within: time.Second}, maxRelays},
		{"hop limit", [2]cluster.Route{}, protocol.Check{Within: time.Second, Hop: maxRelays}, 0},
		{"deadline too close", [2]cluster.Route{}, protocol.Check{Within: relayMargin}, 0},
		{"no owner", [2]cluster.Route{{}, {Owner: cluster.Nobody}}, protocol.Check{Within: time.Second}, 0},
		{
			"not sent back during a handoff",
			[2]cluster.Route{{Owner: 1}, {HandingOff: true}}, protocol.Check{Within: time.Second}, 1,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := newNodes(t, "a", "b")
			for i, n := range nodes {
				n.route(tt.routes[i])
			}
			a := nodes[1].connect("sender").ask(tt.check)
			synctest.Wait()
			relayed := nodes[0].Stats().Relayed + nodes[1].Stats().Relayed
			if a.Status != protocol.NotOwner || relayed != tt.relayed {
				t.Errorf("%s: %+v after %d relays, want NotOwner after %d", tt.name, a, relayed, tt.relayed)
			}
		})
	}
}

func TestDrainWaitsForRelayedChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newNodes(t, "a", "b")
		nodes[0].delay.Store(int64(5 * minSilence))
		p := nodes[1].connect("sender")
		p.in <- checksFrame(sendLimits, protocol.Check{Cost: 1, Within: time.Second})
		if f := p.answers(); f.Dequeued != 1 || len(f.Answers) != 0 {
			t.Fatalf("first reply = %+v, want only an acknowledgement", f)
		}
		nodes[1].Drain(t.Context())
		if len(p.out) != 1 {
			t.Error("Drain returned before the relayed check was answered")
		}
	})
}

// A release returns its cost once, also through a relay and after the hold has expired.
func TestRelayPassesReleasesOn(t *testing.T) {
	for _, delay := range []time.Duration{0, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			nodes := newNodes(t, "a", "b")
			nodes[0].apply(protocol.Check{Cost: 3})
			p := nodes[1].connect("sender")
			c := holdOf(1, 6)
			c.Within = time.Second
			p.ask(c)
			time.Sleep(delay)
			nodes[0].wantRemaining("held", 1)
			for range 2 {
				p.in <- protocol.AppendHolds(nil, &protocol.HoldsFrame{Ends: []protocol.HoldEnd{{ID: key, Hold: c.Hold}}})
				time.Sleep(time.Second)
				nodes[0].wantRemaining("released", 7)
			}
		})
	}
}

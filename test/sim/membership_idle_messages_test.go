package sim

import (
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// An idleFleet is a quiet cluster without load, whose frames are counted.
type idleFleet struct {
	*fleet
	traffic traffic
	size    int
}

func newIdleFleet(t *testing.T, size int, change func(*node.Config)) *idleFleet {
	set, err := policy.Parse("policies", []byte(sitePolicyText("100/min")))
	if err != nil {
		t.Fatal(err)
	}
	f := &idleFleet{size: size}
	f.fleet = newFleet(t, 1, nil, func(c *node.Config) {
		c.Policies, c.Store, c.Deadline = set, nil, 0
		f.traffic.countOn(c)
		if change != nil {
			change(c)
		}
	})
	for i := range size {
		f.start(name(i))
	}
	f.settle()
	time.Sleep(untilQuiet + 5*time.Second)
	for _, m := range f.living() {
		if !m.Status().Quiet {
			t.Fatalf("%s is not quiet", m.name)
		}
	}
	return f
}

func sitePolicyText(rate string) string {
	return "{version: 1, policies: {visit: {key: [k], limits: {requests: " + rate + "}}}}"
}

// wantFrames checks how many frames each node sends to each other one in a second, on average over ten.
func (f *idleFleet) wantFrames(when string, least, most float64) {
	f.t.Helper()
	count := func() (frames int64) {
		for kind := range frameKinds {
			frames += f.traffic.frames[kind].Load()
		}
		return frames
	}
	time.Sleep(1500*ms - time.Duration(time.Now().Nanosecond())) // between two ticks
	before := count()
	time.Sleep(10 * time.Second)
	if got := float64(count()-before) / float64(10*f.size*(f.size-1)); got < least || got > most {
		f.t.Errorf("%s: %.2f frames a second on each link, want %v to %v", when, got, least, most)
	}
}

func TestIdleNodeSendsOneFrameToEachPeer(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		f := newIdleFleet(t, 10, nil)
		f.wantFrames("idle", 1, 1)

		if _, err := f.get(name(0)).ApplyForced(t.Context(), "limits.yaml", sitePolicyText("200/min")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		f.wantFrames("after a change of the policies", 1, 1)
	})
}

func TestStandingReportsTravelWithHeartbeats(t *testing.T) {
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		f := newIdleFleet(t, 3, nil)
		f.loading.Go(func() {
			for i := 0; !f.stop.Load(); i++ {
				time.Sleep(37 * ms)
				if _, err := f.get(name(i%f.size)).Check(context.Background(), forKey(visit, fmt.Sprint(i))); err != nil {
					t.Error(err)
				}
			}
		})
		time.Sleep(15 * time.Second)
		f.wantFrames("a heartbeat with its report, and the reply to one", 2, 2)
		f.stop.Store(true)
		f.loading.Wait()
	})
}

func TestUnfinalizedClusterSendsNoBundles(t *testing.T) {
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		f := newIdleFleet(t, 3, func(c *node.Config) { c.Unfinalized = true })
		f.wantFrames("a heartbeat, an acknowledgement and three comparisons", 5, 5)
		if n := f.traffic.bundles.Load(); n > 0 {
			t.Errorf("%d bundles were sent, which the last release cannot read", n)
		}
	})
}

// TestLostChangesAreRepaired loses the calls that push changes to one node, while its heartbeats continue.
func TestLostChangesAreRepaired(t *testing.T) {
	machine.SkipRace(t)
	blocked := netip.MustParsePrefix("203.0.113.0/24")
	for setting, c := range map[string]struct {
		change  func(context.Context, *member)
		applies func(policy.Decision) bool
	}{
		"policies": {
			func(ctx context.Context, m *member) {
				_, _ = m.ApplyForced(ctx, "limits.yaml", sitePolicyText("200/min"))
			},
			func(d policy.Decision) bool { return d.Limit == 200 },
		},
		"a block": {
			func(ctx context.Context, m *member) {
				_, _ = m.AddBlock(ctx, blocked, time.Now().Add(time.Hour), false)
			},
			func(d policy.Decision) bool { return d.DecidedBy == policy.Blocked },
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var loses atomic.Bool
			f := newIdleFleet(t, 3, func(c *node.Config) {
				connect := c.Connect
				c.Connect = func(own protocol.Hello, secret []byte) (node.Network, node.Membership) {
					network, members := connect(own, secret)
					return callLoser{network, own.ID, &loses}, members
				}
			})
			hasChange := func() bool {
				req := forKey(visit, "ann")
				req.Attributes["ip"] = "203.0.113.7"
				d, err := f.get(name(2)).Check(t.Context(), req)
				return err == nil && c.applies(d)
			}
			loses.Store(true)
			if c.change(t.Context(), f.get(name(0))); hasChange() {
				t.Fatalf("%s: the change was not lost", setting)
			}
			loses.Store(false)
			if time.Sleep(3 * time.Second); !hasChange() {
				t.Errorf("%s: the change is still missing", setting)
			}
		})
	}
}

// A callLoser loses the calls to and from the third node, while loses is set.
type callLoser struct {
	node.Network
	self  string
	loses *atomic.Bool
}

func (n callLoser) Dial(ctx context.Context, addr string) (protocol.Peer, error) {
	p, err := n.Network.Dial(ctx, addr)
	if err != nil || (n.self != name(2) && p.Hello().ID != name(2)) {
		return p, err
	}
	return losingPeer{p, n.loses}, nil
}

type losingPeer struct {
	protocol.Peer
	loses *atomic.Bool
}

func (p losingPeer) Bulk() protocol.Stream { return losingStream{p.Peer.Bulk(), p.loses} }

type losingStream struct {
	protocol.Stream
	loses *atomic.Bool
}

func (s losingStream) Send(frame []byte) error {
	if s.loses.Load() {
		return nil
	}
	return s.Stream.Send(frame)
}

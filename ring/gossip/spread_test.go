package gossip

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/drossel-dev/drossel/ring"
)

// TestChangesSpreadBetweenRounds leaves memberlist no round, probe or exchange that could carry them.
func TestChangesSpreadBetweenRounds(t *testing.T) {
	hooks := testHooks{tune: func(conf *memberlist.Config) {
		conf.GossipInterval, conf.ProbeInterval, conf.PushPullInterval = time.Hour, time.Hour, 0
	}}
	cfg, _ := config("a", 1)
	a := runWith(t, cfg, hooks)
	cfg, _ = config("b", 1, a.Addr())
	b := runWith(t, cfg, hooks)
	join(t, b, 1)
	cfg, _ = config("c", 1, a.Addr())
	c := runWith(t, cfg, hooks)
	join(t, c, 1)
	await(t, b, "a/1 joining", "b/1 joining", "c/1 joining")

	if err := c.SetState(t.Context(), ring.Active); err != nil {
		t.Fatal(err)
	}
	await(t, b, "a/1 joining", "b/1 joining", "c/1 active")

	if err := errors.Join(c.Leave(t.Context()), c.Close()); err != nil {
		t.Fatal(err)
	}
	await(t, b, "a/1 joining", "b/1 joining")
}

// TestSuspicionSettings follows the formulas of memberlist for up to ten nodes.
func TestSuspicionSettings(t *testing.T) {
	conf := memberlistConfig(Config{}, netip.AddrPort{}, netip.AddrPort{})
	confirmations := conf.SuspicionMult - 2
	longest := time.Duration(conf.SuspicionMult*conf.SuspicionMaxTimeoutMult) * conf.ProbeInterval
	if confirmations != 2 || longest != 8*time.Second {
		t.Errorf("a suspect has %v without %d confirmations, want 8s and 2: busy nodes depend on both", longest, confirmations)
	}
}

package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/mem"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// A keeper is always new to a node, so that the tests of other features run finalized.
func (*keeper) ClusterVersion() (uint32, bool, error) { return 0, false, nil }
func (*keeper) KeepClusterVersion(uint32) error       { return nil }

// versionDisk is a Store that keeps the cluster version.
type versionDisk struct {
	keeper
	mu      sync.Mutex
	version uint32
	known   bool
	full    bool
}

func (d *versionDisk) ClusterVersion() (uint32, bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.version, d.known, nil
}

func (d *versionDisk) KeepClusterVersion(version uint32) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return errors.New("disk full")
	}
	d.version, d.known = version, true
	return nil
}

// trio starts the static members n1, n2 and n3 one at a time.
type trio struct {
	t       *testing.T
	network mem.Network
}

// previousFrames is the highest frame version of release 0.9.
const previousFrames = 19

// previousVersion is the cluster version of release 0.9, and of an unfinalized cluster.
const previousVersion = 7

// start starts a member that speaks frames up to the given version, or all if that is 0.
func (c *trio) start(name string, frames uint8, cfg Config) *Node {
	cfg.Name = name
	cfg.Connect = func(own protocol.Hello, secret []byte) (Network, Membership) {
		var members Static
		for _, id := range []string{"n1", "n2", "n3"} {
			members = append(members, ring.Member{ID: id, Boot: 1, Peer: id, State: ring.Active})
		}
		own.MaxVersion = frames
		return c.network.Node(name, own, secret), members
	}
	return start(c.t, cfg)
}

func wantClusterVersion(t *testing.T, want uint32, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		if got := n.Stats().ClusterVersion; got != want {
			t.Errorf("%s has cluster version %d, want %d", n.Name(), got, want)
		}
	}
}

func TestClusterVersionAlone(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  Config
		want uint32
	}{
		"no store":                {Config{}, LatestClusterVersion},
		"new store":               {Config{Store: new(versionDisk)}, LatestClusterVersion},
		"data of a release":       {Config{Store: &versionDisk{known: true}}, previousVersion},
		"data of version 1":       {Config{Store: &versionDisk{known: true, version: 1}}, previousVersion},
		"store without a version": {Config{Store: struct{ Store }{new(keeper)}}, previousVersion},
		"unfinalized":             {Config{Unfinalized: true}, previousVersion},
		"unfinalized too late":    {Config{Unfinalized: true, Store: &versionDisk{known: true, version: 8}}, 8},
	} {
		t.Run(name, func(t *testing.T) { wantClusterVersion(t, c.want, start(t, c.cfg)) })
	}
	_, err := New(Config{Store: &versionDisk{known: true, version: LatestClusterVersion + 1}})
	if err == nil || !strings.Contains(err.Error(), "run a newer release") {
		t.Errorf("with the data of a newer release: %v", err)
	}
}

func TestClusterVersionOfStaticMembers(t *testing.T) {
	machine.Sweep(t)
	for name, last := range map[string]struct {
		frames uint8
		cfg    Config
		want   uint32
	}{
		"all new":           {want: LatestClusterVersion},
		"data of a release": {cfg: Config{Store: &versionDisk{known: true}}, want: previousVersion},
		"unfinalized":       {cfg: Config{Unfinalized: true}, want: previousVersion},
		"older release":     {frames: previousFrames, cfg: Config{Unfinalized: true}, want: previousVersion},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := trio{t: t}
				n1, n2 := c.start("n1", 0, Config{}), c.start("n2", 0, Config{})
				time.Sleep(time.Minute)
				wantClusterVersion(t, previousVersion, n1, n2) // n3 may be of an older release
				n3 := c.start("n3", last.frames, last.cfg)
				wantClusterVersion(t, last.want, n1, n2, n3)

				// The cluster remembers, even if n3 comes back upgraded and without data.
				n3.Close()
				n3 = c.start("n3", 0, Config{})
				wantClusterVersion(t, last.want, n3)
				time.Sleep(time.Minute)
				wantClusterVersion(t, last.want, n1, n2, n3)
			})
		})
	}
}

func TestFinalizeUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := trio{t: t}, &versionDisk{known: true, full: true}
		n1, n2 := c.start("n1", 0, Config{}), c.start("n2", 0, Config{Store: disk})
		time.Sleep(time.Minute)
		if _, err := n1.FinalizeUpgrade(t.Context()); !errors.Is(err, ErrCannotFinalize) ||
			!strings.Contains(err.Error(), "n3 is unreachable") || strings.Contains(err.Error(), "n2") {
			t.Errorf("without n3: %v", err)
		}
		n3 := c.start("n3", 0, Config{})
		time.Sleep(time.Minute)
		s, err := n3.UpgradeStatus(t.Context())
		if err != nil || s.Finalized || len(s.Members) != 3 || s.Obstacles() != nil ||
			!slices.Equal(s.Pending, cluster.Oldest.Pending()) {
			t.Errorf("before finalizing: %+v, %v", s, err)
		}

		for i, n := range []*Node{n1, n1, n3} {
			s, err := n.FinalizeUpgrade(t.Context())
			if err != nil || !s.Finalized || s.Changed != (i == 0) || s.Pending != nil || s.Behind() != nil {
				t.Errorf("call %d: %+v, %v", i, s, err)
			}
			wantClusterVersion(t, LatestClusterVersion, n1, n2, n3)
		}
		records := slices.DeleteFunc(n3.Audit(t.Context(), time.Time{}, 0).Records, func(r AuditRecord) bool {
			return r.Action != "upgrade.finalize"
		})
		if len(records) != 1 || records[0].Node != "n1" || records[0].Outcome != "done" {
			t.Errorf("audit records: %+v", records)
		}

		if s, _ := n2.UpgradeStatus(t.Context()); s.Kept {
			t.Error("the version is reported as kept on a full disk")
		}
		disk.mu.Lock()
		disk.full = false
		disk.mu.Unlock()
		time.Sleep(2 * time.Second)
		if version, _, _ := disk.ClusterVersion(); version != LatestClusterVersion {
			t.Errorf("the disk has version %d after it has space again", version)
		}

		// A node with a stale disk has the version when Start returns.
		n3.Close()
		wantClusterVersion(t, LatestClusterVersion, c.start("n3", 0, Config{Store: &versionDisk{known: true}}))
	})
}

// TestFinalizedMeetsOlder lets a finalized node meet a mixed cluster. The higher version wins, and the open
// connections to the older node end.
func TestFinalizedMeetsOlder(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		c := trio{t: t}
		old, n2 := c.start("n1", previousFrames, Config{Unfinalized: true}), c.start("n2", 0, Config{})
		time.Sleep(time.Minute)
		if !n2.cl.Peers.IsUp("n1") || !old.cl.Peers.IsUp("n2") {
			t.Fatal("the nodes of an unfinalized cluster are not connected")
		}
		n3 := c.start("n3", 0, Config{Store: &versionDisk{known: true, version: LatestClusterVersion}})
		time.Sleep(time.Minute)
		wantClusterVersion(t, LatestClusterVersion, n2, n3)
		for _, n := range []*Node{n2, n3} {
			if _, err := n.cl.Peers.ByID()["n1"].State(); !errors.Is(err, protocol.ErrRefused) {
				t.Errorf("the connection from %s to the older node: %v", n.Name(), err)
			}
			if _, err := old.cl.Peers.Call(t.Context(), n.Name(), protocol.AskStatus, nil); err == nil {
				t.Errorf("%s answers the older node", n.Name())
			}
		}
	})
}

// TestFounderYields restarts a seed that has neither data nor seeds of its own in a rolling upgrade. It
// founds a cluster, and must neither finalize nor refuse the members that were running before it.
func TestFounderYields(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t) // most of it is simulated idle time
	for name, c := range map[string]struct {
		frames   uint8
		startsAt time.Duration // of the other member; the founder starts at 1 min
		meetAt   time.Duration
		stored   uint32 // the version on the other member's disk
		want     uint32
	}{
		"older release with data": {frames: previousFrames, stored: previousVersion, meetAt: 2 * time.Minute, want: previousVersion},
		"older release":           {frames: previousFrames, meetAt: 2 * time.Minute, want: previousVersion},
		"upgraded member":         {meetAt: 2 * time.Minute, want: previousVersion},
		"after the probation":     {meetAt: 10 * time.Minute, want: LatestClusterVersion},
		"younger node with data":  {startsAt: 90 * time.Second, stored: previousVersion, meetAt: 2 * time.Minute, want: previousVersion},
		"younger node":            {startsAt: 90 * time.Second, meetAt: 2 * time.Minute, want: LatestClusterVersion},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network, begun, disk := new(mem.Network), time.Now(), new(versionDisk)
				sleepUntil := func(d time.Duration) { time.Sleep(d - time.Since(begun)); synctest.Wait() }
				alone := func(name string, frames uint8, cfg Config) *Node {
					cfg.Name = name
					cfg.Connect = func(own protocol.Hello, secret []byte) (Network, Membership) {
						own.MaxVersion = frames
						return network.Node(name, own, secret), Static{{ID: name, Boot: 1, Peer: name, State: ring.Active}}
					}
					return start(t, cfg)
				}
				var member *Node
				cfg := Config{Unfinalized: true}
				if c.stored != 0 {
					cfg = Config{Store: &versionDisk{known: true, version: c.stored}}
				}
				if c.startsAt == 0 {
					member = alone("member", c.frames, cfg)
				}
				sleepUntil(time.Minute)
				founder := alone("founder", 0, Config{Store: disk})
				wantClusterVersion(t, LatestClusterVersion, founder)
				if c.startsAt > 0 {
					sleepUntil(c.startsAt)
					member = alone("member", c.frames, cfg)
				}

				sleepUntil(c.meetAt)
				member.cl.Peers.Update([]ring.Member{{ID: "founder", Boot: 1, Peer: "founder", State: ring.Active}},
					func(string) bool { return true })
				sleepUntil(c.meetAt + 10*time.Second)
				member.cl.NotifyChanged()
				sleepUntil(c.meetAt + time.Minute)
				wantClusterVersion(t, c.want, founder, member)
				if stored, _, _ := disk.ClusterVersion(); stored != c.want {
					t.Errorf("the founder has stored version %d, want %d", stored, c.want)
				}
			})
		})
	}
}

// oldNode answers calls like a node of an older release.
type oldNode struct{ cluster.Mux }

func (n *oldNode) Serve(ctx context.Context, from protocol.Hello, kind protocol.Kind, s protocol.Stream) error {
	if kind == protocol.Bulk {
		return n.ServeCalls(from, s)
	}
	<-ctx.Done()
	return nil
}

func TestClusterTooOldIsNotJoined(t *testing.T) {
	for _, c := range []struct {
		frames uint8
		stored uint32
		want   string
	}{
		{12, 0, "it runs a release before 0.9"},
		{18, 6, "it runs a release before 0.9"},
		{previousFrames, 6, "Run release 0.9 on all nodes, run drossel upgrade finalize"},
	} {
		frames, want := c.frames, c.want
		synctest.Test(t, func(t *testing.T) {
			network, disk := new(mem.Network), &versionDisk{known: true, version: c.stored}
			var old Network
			n := start(t, Config{Name: "n1", Store: disk, Connect: func(own protocol.Hello, secret []byte) (Network, Membership) {
				hello := own
				hello.ID, hello.Boot = "old", 1
				hello.MinVersion, hello.MaxVersion = 10, frames
				old = network.Node("old", hello, secret)
				return network.Node("n1", own, secret), Static{
					{ID: "n1", Boot: 1, Peer: "n1", State: ring.Active}, {ID: "old", Boot: 1, Peer: "old", State: ring.Active},
				}
			}})
			var peer oldNode
			cluster.Call[struct{ Decided bool }, []byte]{Method: protocol.ShareVersion}.Handle(&peer.Mux,
				func(_ protocol.Hello, s struct{ Decided bool }) ([]byte, error) {
					if s.Decided {
						t.Error("the old node was sent a version, which would finalize its cluster")
					}
					return []byte(`{"decided": true, "version": 6, "latest": 7}`), nil
				})
			if _, err := old.Listen(&peer); err != nil {
				t.Fatal(err)
			}
			defer old.Close()
			time.Sleep(time.Minute)
			if err := n.Ready(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("frames %d: Ready() = %v, want %q", frames, err, want)
			}
			if version, _, _ := disk.ClusterVersion(); version != c.stored || n.cl.Peers.IsUp("old") {
				t.Errorf("frames %d: the node is connected, or has stored version %d", frames, version)
			}
		})
	}
}

func TestMemberWithDataEndsFoundedEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trio{t: t}
		nodes := []*Node{c.start("n1", 0, Config{}), c.start("n2", 0, Config{}), c.start("n3", 0, Config{})}
		for _, hasData := range []bool{false, true} {
			nodes[2].Close()
			nodes[2] = c.start("n3", 0, Config{Store: &versionDisk{known: hasData}})
			time.Sleep(5 * time.Second)
			for _, n := range nodes {
				if got := n.cl.HasLegacyData(); got != hasData {
					t.Errorf("%s: HasLegacyData() = %t, want %t", n.Name(), got, hasData)
				}
			}
		}
	})
}

// Data of an older version is raised on disk to the version of the last release, and no further.
func TestOldDataIsRaised(t *testing.T) {
	for stored := range uint32(previousVersion) {
		disk := &versionDisk{known: true, version: stored}
		n := start(t, Config{Store: disk})
		if got, _, _ := disk.ClusterVersion(); got != previousVersion || !n.cl.HasLegacyData() {
			t.Errorf("version %d is raised to %d; legacy data: %t", stored, got, n.cl.HasLegacyData())
		}
	}
}

// The last release knows whether its cluster was founded empty. An upgrade must not lose that, or
// every node would look for former buckets from then on.
func TestLastReleaseKeepsFoundedEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trio{t: t}
		old := c.start("n1", previousFrames, Config{Store: &emptyFoundedDisk{versionDisk{known: true, version: previousVersion}}})
		nodes := []*Node{old, c.start("n2", 0, Config{}), c.start("n3", 0, Config{})}
		time.Sleep(time.Minute)
		wantClusterVersion(t, previousVersion, nodes...)
		for _, n := range nodes {
			if n.cl.HasLegacyData() {
				t.Errorf("%s has forgotten that the cluster was founded empty", n.Name())
			}
		}
	})
}

// emptyFoundedDisk is the store of a cluster that was founded empty.
type emptyFoundedDisk struct{ versionDisk }

func (*emptyFoundedDisk) FoundedEmpty() (bool, error) { return true, nil }
func (*emptyFoundedDisk) KeepFoundedEmpty(bool) error { return nil }

// upgradeLog collects the log lines about an unfinalized upgrade.
type upgradeLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *upgradeLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Contains(string(line), "is not finalized") {
		l.lines = append(l.lines, string(line))
	}
	return len(line), nil
}

func TestUnfinalizedIsLogged(t *testing.T) {
	for _, unfinalized := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var log upgradeLog
			n := start(t, Config{Unfinalized: unfinalized, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			time.Sleep(time.Minute)
			n.Close()
			if !unfinalized {
				if len(log.lines) > 0 {
					t.Errorf("a finalized node logs %q", log.lines)
				}
				return
			}
			if len(log.lines) != 1 {
				t.Fatalf("the log has %q, want one line", log.lines)
			}
			for _, want := range append(cluster.Oldest.Pending(), "drossel upgrade finalize", "Config.FinalizeVersion to 8") {
				if !strings.Contains(log.lines[0], want) {
					t.Errorf("%q is missing from %s", want, log.lines[0])
				}
			}
		})
	}
}

func TestFinalizeVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trio{t: t}
		upgraded := func(name string, version uint32) *Node {
			return c.start(name, 0, Config{FinalizeVersion: version, Store: &versionDisk{known: true, version: previousVersion}})
		}
		n1, n2 := upgraded("n1", LatestClusterVersion), upgraded("n2", previousVersion)
		time.Sleep(2 * time.Minute)
		wantClusterVersion(t, previousVersion, n1, n2) // n3 is unreachable

		n3 := upgraded("n3", 0)
		n1.Close()
		n1 = upgraded("n1", previousVersion)
		time.Sleep(2 * time.Minute)
		wantClusterVersion(t, previousVersion, n1, n2, n3) // the number of an earlier upgrade has no effect

		n1.Close()
		n1 = upgraded("n1", LatestClusterVersion)
		time.Sleep(time.Minute)
		wantClusterVersion(t, LatestClusterVersion, n1, n2, n3)
		if !slices.ContainsFunc(n2.Audit(t.Context(), time.Time{}, 0).Records, func(r AuditRecord) bool {
			return r.Action == "upgrade.finalize" && r.Reason == "Config.FinalizeVersion"
		}) {
			t.Error("the audit log does not say what has finalized the cluster")
		}
	})
}

// TestFinalizeVersionWaitsForOlderMember has a member that is reachable, and supports only the previous version.
func TestFinalizeVersionWaitsForOlderMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(mem.Network)
		var old Network
		n := start(t, Config{
			Name: "n1", FinalizeVersion: LatestClusterVersion,
			Connect: func(own protocol.Hello, secret []byte) (Network, Membership) {
				hello := own
				hello.ID, hello.Boot, hello.MaxVersion = "old", 1, previousFrames
				old = network.Node("old", hello, secret)
				return network.Node("n1", own, secret), Static{
					{ID: "n1", Boot: 1, Peer: "n1", State: ring.Active}, {ID: "old", Boot: 1, Peer: "old", State: ring.Active},
				}
			},
		})
		var peer oldNode
		cluster.Call[struct{}, []byte]{Method: protocol.ShareVersion}.Handle(&peer.Mux,
			func(protocol.Hello, struct{}) ([]byte, error) {
				return []byte(`{"decided": true, "version": 7, "latest": 7}`), nil
			})
		if _, err := old.Listen(&peer); err != nil {
			t.Fatal(err)
		}
		defer old.Close()
		time.Sleep(2 * time.Minute)
		s, err := n.UpgradeStatus(t.Context())
		if want := []string{"old runs an older release (upgrade it)"}; err != nil || !slices.Equal(s.Obstacles(), want) {
			t.Errorf("obstacles: %q, %v", s.Obstacles(), err)
		}
		wantClusterVersion(t, previousVersion, n)
	})
}

func TestInvalidFinalizeVersion(t *testing.T) {
	for want, cfg := range map[string]Config{
		"want at most 8":             {FinalizeVersion: LatestClusterVersion + 1},
		"conflicts with Unfinalized": {FinalizeVersion: LatestClusterVersion, Unfinalized: true},
	} {
		if err := cfg.Validate(); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

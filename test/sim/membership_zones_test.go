package sim

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// zoned is a cluster whose nodes are in the zone that their names begin with, unless zones says otherwise.
type zoned struct {
	*lives
	zones map[string]string
}

var sixNodes = []string{"a1", "a2", "b1", "b2", "c1", "c2"}

// takeoverTime is when the keys of a crashed node have been taken over, with or without zones.
const takeoverTime = 500 * ms

// newZoned starts nodes, and uses 100 of each key's quota. A node without a zone speaks the frames of the
// previous release.
func newZoned(t *testing.T, names []string, zones map[string]string, disks bool) *zoned {
	t.Helper()
	set, err := policy.Parse("limits.yaml", []byte(quotasYAML))
	if err != nil {
		t.Fatal(err)
	}
	z := &zoned{&lives{disks: map[string]*groupDisk{}}, map[string]string{}}
	for _, name := range names {
		z.zones[name] = name[:1]
	}
	maps.Copy(z.zones, zones)
	z.fleet = newFleet(t, 1, nil, func(c *node.Config) {
		c.Policies, c.PolicySource, c.Expect, c.Heal = set, node.Source{}, z.expect, zonesHeal
		c.Zone, c.Deadline, c.Unfinalized = z.zones[c.Name], 20*ms, true
		if disks {
			c.Groups = z.disks[c.Name]
		}
		if c.Zone == "" {
			c.Connect = z.speaking(protocol.MinVersion)
		}
	})
	z.begin(names...)
	time.Sleep(2 * time.Second)
	z.useAll(names[0], "open", 100)
	z.useAll(names[0], "closed", 100)
	time.Sleep(time.Second)
	return z
}

const zonesHeal = 6 * time.Second

// copies returns the owner and the node with the confirmed replica of each partition.
func (z *zoned) copies() (owners, replicas map[int]string) {
	owners, replicas = map[int]string{}, map[int]string{}
	for _, m := range z.living() {
		for _, p := range m.Partitions() {
			if p.Here == "open" {
				owners[p.Partition], replicas[p.Partition] = m.name, p.CopyAt
			}
		}
	}
	return owners, replicas
}

func (z *zoned) wantSeparated() {
	z.t.Helper()
	owners, replicas := z.copies()
	for part, owner := range owners {
		if at := replicas[part]; at == "" || z.zones[at] == z.zones[owner] {
			z.t.Errorf("partition %d of %s has its replica at %q", part, owner, at)
		}
	}
}

func (z *zoned) wantAllUsed(at string) {
	z.t.Helper()
	z.wantUsed(at, "open", 100)
	z.wantUsed(at, "closed", 100)
}

// wantReplicasTakeOver crashes nodes. Their partitions must go to the replicas, as drossel ring predicts,
// and as soon as without zones.
func (z *zoned) wantReplicasTakeOver(at string, names ...string) {
	z.t.Helper()
	before, replicas := z.copies()
	predicted := z.get(at).Ring().Members
	z.crashNow(names...)
	time.Sleep(takeoverTime)
	after, _ := z.copies()
	for _, name := range names {
		heirs := map[string]int{}
		for part, owner := range before {
			if owner != name {
				continue
			}
			if heirs[after[part]]++; after[part] != replicas[part] {
				z.t.Errorf("partition %d of %s went to %q, and its replica was at %s", part, name, after[part], replicas[part])
			}
		}
		share := predicted[slices.IndexFunc(predicted, func(s node.RingShare) bool { return s.ID == name })]
		if !maps.Equal(share.FailsOver, heirs) {
			z.t.Errorf("%s was to fail over to %v, and did to %v", name, share.FailsOver, heirs)
		}
	}
	z.wantAllUsed(at)
}

// TestZoneLoss: one of three zones crashes, or one node of it, and no count is lost.
func TestZoneLoss(t *testing.T) {
	machine.SkipRace(t)
	for _, lost := range [][]string{{"a1", "a2"}, {"b1"}} {
		synctest.Test(t, func(t *testing.T) {
			z := newZoned(t, sixNodes, nil, false)
			z.wantSeparated()
			z.wantReplicasTakeOver("c1", lost...)
			time.Sleep(3 * time.Second) // the ring without them
			z.wantSeparated()
			z.wantAllUsed("c2")
			for _, m := range z.get("c1").Members(context.Background()) {
				if m.Zone != m.ID[:1] {
					t.Errorf("%s is listed with the zone %q", m.ID, m.Zone)
				}
			}
		})
	}
}

// TestZoneLossWithoutZones: the same crash loses counts if the nodes are not told their zones.
func TestZoneLossWithoutZones(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		none := map[string]string{}
		for _, name := range sixNodes {
			none[name] = ""
		}
		z := newZoned(t, sixNodes, none, false)
		z.crashNow("a1", "a2")
		time.Sleep(2 * time.Second)
		kept := slices.DeleteFunc(z.askAll("c1", "open", 0), func(d policy.Decision) bool { return d.Remaining == d.Limit })
		if t.Logf("%d of %d keys have lost their count", quotaKeys-len(kept), quotaKeys); len(kept) == quotaKeys {
			t.Error("no count was lost, so TestZoneLoss shows nothing")
		}
	})
}

// TestZonesWithOlderNodes checks that all nodes choose the same successors during a rolling upgrade, and that
// these fetch the replicas.
func TestZonesWithOlderNodes(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for _, lost := range [][]string{{"a1"}, {"a1", "a2"}, {"c1"}} {
		synctest.Test(t, func(t *testing.T) {
			z := newZoned(t, sixNodes, map[string]string{"b2": "", "c1": "", "c2": ""}, false)
			z.crashNow(lost...)
			time.Sleep(takeoverTime + 100*ms) // an heir waits for the copies of a second silent member
			z.wantAllUsed("c2")
		})
	}
}

// TestZoneChanges: a node crashes and is back at once in another zone, which is then lost.
func TestZoneChanges(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		z := newZoned(t, append(sixNodes[:6:6], "c3"), nil, true)
		z.crashNow("c3")
		z.zones["c3"] = "a"
		z.start("c3")
		z.settle()
		time.Sleep(3 * time.Second)
		z.wantAllUsed("b1")
		z.wantSeparated()
		z.wantReplicasTakeOver("b1", "a1", "a2", "c3")
	})
}

// TestTwoZones: the loss of one of two zones is the loss of the quorum. After Heal all counts continue.
func TestTwoZones(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for _, names := range [][]string{{"a1", "a2", "b1", "b2"}, {"a1", "a2", "a3", "b1"}} {
		synctest.Test(t, func(t *testing.T) {
			z := newZoned(t, names, nil, false)
			z.wantSeparated()
			z.crashNow(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name[0] != 'a' })...)
			time.Sleep(zonesHeal + 4*time.Second)
			z.wantUsed("b1", "open", 100)
		})
	}
}

// TestZoneReturnsAfterHeal: nodes that were cut off for longer than Heal begin again, and still know the zones.
func TestZoneReturnsAfterHeal(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		z := newZoned(t, sixNodes, nil, false)
		heal := z.cut("a1", "a2")
		time.Sleep(takeoverTime + 100*ms)
		z.wantAllUsed("c1")
		time.Sleep(zonesHeal + 2*time.Second)
		heal()
		time.Sleep(8 * time.Second)
		z.settle()
		z.wantSeparated()
		z.wantReplicasTakeOver("c1", "a1", "a2")
	})
}

// TestZonesOnDisk: all nodes crash, and two stay away. If these are one zone, the other disks have every
// count. Otherwise the keys that only these two have fail closed. It is the former zones that matter.
func TestZonesOnDisk(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for _, c := range []struct {
		back     []string
		zones    map[string]string
		complete bool
	}{
		{[]string{"b1", "b2", "c1", "c2"}, nil, true},
		{[]string{"a2", "b2", "c1", "c2"}, nil, false},
		{[]string{"b1", "b2", "c1", "c2"}, map[string]string{"b1": "a", "b2": "a", "c1": "a", "c2": "a"}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			z := newZoned(t, sixNodes, nil, true)
			z.kill()
			maps.Copy(z.zones, c.zones)
			z.beginTold(0, c.back...)
			time.Sleep(3 * time.Second)
			if c.complete {
				z.wantAllUsed("c2")
				return
			}
			closed := 0
			for i, d := range z.askAll("c2", "closed", 0) {
				if d.Degraded {
					closed++
				} else if d.Limit-d.Remaining != 100 {
					t.Errorf("key %d is open with %d used", i, d.Limit-d.Remaining)
				}
			}
			if closed == 0 || closed > quotaKeys/3 {
				t.Errorf("%d of %d keys are closed", closed, quotaKeys)
			}
		})
	}
}

// TestFleetZones is TestFleetFaults with more nodes, in zones that fail as a whole. Its runs take
// longer, so it makes a fifth as many.
func TestFleetZones(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for s := range fleetSeeds(t) {
		if s%5 != 1 && *seed == 0 {
			continue
		}
		t.Log(runRandom(t, s, true, true))
		if t.Failed() {
			t.Fatalf("seed %d", s)
		}
	}
}

// speaking limits a node of a fleet to a frame version.
func (f *fleet) speaking(version uint8) func(protocol.Hello, []byte) (node.Network, node.Membership) {
	return func(own protocol.Hello, secret []byte) (node.Network, node.Membership) {
		own.MaxVersion = version
		return f.network.Node(own.ID, own, secret), f.roster.join(ring.Member{ID: own.ID, Boot: own.Boot, Peer: own.ID, State: ring.Joining})
	}
}

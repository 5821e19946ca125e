package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// zoneNodes are in the zones that their names begin with.
var zoneNodes = []string{"a1", "a2", "b1", "b2", "c1", "c2"}

const zoneKeys = 600

// zonedCluster is six daemons with a monthly quota for each of many keys.
type zonedCluster struct {
	t      *testing.T
	client *web
	args   []string
	nodes  map[string]*daemon
}

func newZonedCluster(t *testing.T) *zonedCluster {
	return &zonedCluster{t: t, client: newWeb(t), nodes: map[string]*daemon{}, args: []string{
		"--policy", file(t, "limits.yaml", durablePolicies), "--deadline", "5s",
	}}
}

func (z *zonedCluster) running() (all []*daemon) {
	for _, name := range zoneNodes {
		if d := z.nodes[name]; d != nil && !d.hasEnded() {
			all = append(all, d)
		}
	}
	return all
}

func (z *zonedCluster) start(c command, name string, args ...string) {
	if others := z.running(); len(others) > 0 {
		args = append(args, "--join", others[0].gossip)
	}
	if before := z.nodes[name]; before != nil { // it may be another node's seed
		args = append(args, "--gossip", before.gossip, "--peer", "127.0.0.1:0") // the next port may be taken
	}
	z.nodes[name] = c.start(z.t, slices.Concat(z.args, args, []string{"--name", name})...)
}

// spend takes 10 of each key.
func (z *zonedCluster) spend() {
	all := z.running()
	for i := range zoneKeys {
		if a := z.client.check(z.t, all[i%len(all)], object{"policy": "spend", "key": fmt.Sprint(i), "cost": 10}); !a.Allowed || a.Degraded {
			z.t.Fatalf("key %d: %+v", i, a)
		}
	}
}

// awaitReplicas waits until several rounds of replication in a row have had nothing to do.
func (z *zonedCluster) awaitReplicas() {
	idle := 0
	waitEvery(z.t, 100*time.Millisecond, "all replicas to be confirmed", func() bool {
		idle++
		for _, d := range z.running() {
			if m := z.client.metrics(z.t, d); m["drossel_replication_uncopied_partitions"]+m["drossel_replication_lag_seconds"] > 0 {
				idle = 0
			}
		}
		return idle > 3
	})
}

// usage counts the keys by how much of them is used.
func (z *zonedCluster) usage() map[int64]int {
	keys, at := map[int64]int{}, z.running()[0]
	for i := range zoneKeys {
		var a answer
		waitFor(z.t, "an owner of every key", func() bool {
			a = z.client.check(z.t, at, object{"policy": "spend", "key": fmt.Sprint(i), "check_only": true})
			return !a.Degraded
		})
		keys[1000-a.Remaining]++
	}
	return keys
}

// killZone kills zone a just after more was spent, and returns the usage that is left.
func (z *zonedCluster) killZone() map[int64]int {
	z.spend()
	z.awaitReplicas()
	z.spend()
	z.nodes["a1"].kill(z.t)
	z.nodes["a2"].kill(z.t)
	usage := z.usage()
	z.t.Logf("keys by their usage, of 20: %v", usage)
	return usage
}

// TestZoneIsKilled: with one of three zones goes only what its nodes had not yet replicated, as with one owner.
func TestZoneIsKilled(t *testing.T) {
	machine.Heavy(t)
	z := newZonedCluster(t)
	for _, name := range zoneNodes {
		switch zone := name[:1]; zone {
		case "a":
			z.start(command{swift: true}, name, "--zone", zone)
		case "b":
			z.start(command{swift: true, env: []string{"DROSSEL_ZONE=" + zone}}, name)
		default:
			z.start(command{swift: true}, name, "--config", file(t, "drossel.yaml", "data-dir: none\nzone: "+zone+"\n"))
		}
	}
	agreed(t, z.running()...)
	if usage := z.killZone(); usage[10]+usage[20] != zoneKeys {
		t.Error("keys have lost replicated usage")
	}

	at, swift := z.nodes["c1"], command{swift: true}
	swift.run(t, "members", "--addr", at.http).wants(t, 1, "ZONE", "a1      a  ", "b2      b  ", "c1      c  ")
	swift.run(t, "top", "--addr", at.http).wants(t, 0, "ZONE")
	var members []struct{ ID, Zone string }
	if _, body := z.client.get(t, at, "/v1/members"); json.Unmarshal([]byte(body), &members) != nil || len(members) != len(zoneNodes) {
		t.Fatal(body)
	}
	for _, m := range members {
		if m.Zone != m.ID[:1] {
			t.Errorf("%s has the zone %q", m.ID, m.Zone)
		}
	}
}

// TestOwnerAndReplicaShareZone: without --zone, the same kill takes both copies of some keys.
func TestOwnerAndReplicaShareZone(t *testing.T) {
	takesLong(t)
	z := newZonedCluster(t)
	for _, name := range zoneNodes {
		z.start(command{swift: true}, name)
	}
	agreed(t, z.running()...)
	if z.killZone()[0] == 0 {
		t.Error("no key has lost its usage, so TestZoneIsKilled shows nothing")
	}
}

// TestZonesOfDeployment: the doctor accepts nodes that all share a zone, and the dashboard names it.
func TestZonesOfDeployment(t *testing.T) {
	takesLong(t)
	nodes := command{swift: true}.cluster(t, 3, "--zone", "eu-west-1a")
	diagnosed(t, nodes[0], 0, "No problems found in a cluster of 3 nodes")
	b := newBrowser(t)
	b.open("http://" + nodes[0].http + "/ui")
	b.shows("All 3 nodes are healthy.")
	b.click("Cluster")
	b.shows("eu-west-1a")
	b.fits("cluster")
}

// TestZonesRollOutAndBack gives zones to a cluster of the previous release, node by node, and goes back.
// Nodes are killed on the way, and no count is lost.
func TestZonesRollOutAndBack(t *testing.T) {
	takesLong(t)
	old, z, disks := command{program: released(t)}, newZonedCluster(t), t.TempDir()
	start := func(upgraded bool, names ...string) {
		for _, name := range names {
			if dir := filepath.Join(disks, name); upgraded {
				z.start(command{swift: true}, name, "--data-dir", dir, "--zone", name[:1])
			} else {
				z.start(old, name, "--data-dir", dir)
			}
		}
		agreed(t, z.running()...)
	}
	roll := func(upgraded bool, names ...string) {
		for _, name := range names {
			z.nodes[name].terminate(t)
			start(upgraded, name)
		}
	}
	var spent int64
	crash := func(upgraded bool, names ...string) {
		z.spend()
		z.awaitReplicas()
		for _, name := range names {
			z.nodes[name].kill(t)
		}
		spent += 10
		if usage := z.usage(); usage[spent] != zoneKeys {
			t.Errorf("after the kill of %v, keys by their usage of %d: %v", names, spent, usage)
		}
		start(upgraded, names...)
	}
	start(false, zoneNodes...)
	roll(true, "a1", "a2", "b1")
	diagnosed(t, z.nodes["a1"], 1, "warning: zones, at b2, c1 and c2", "The node has no zone")
	crash(true, "a1", "a2")
	crash(false, "c1")
	roll(true, "b2", "c1", "c2")
	diagnosed(t, z.nodes["a1"], 0, "not finalized")
	crash(true, "c1", "c2")
	roll(false, "a1", "b1", "c1")
	crash(false, "a2")
	roll(false, "b2", "c2")
	crash(false, "b1")
}

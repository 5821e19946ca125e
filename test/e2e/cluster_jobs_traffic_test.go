package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/test/machine"
)

const trafficJobPolicies = `version: 1
units: [pages]
policies:
  brief: {when: {job: brief}, key: [user], limits: [{rate: 10/s}]}
  tiered: {when: {job: tiered}, key: [user], limits: {requests: 1M/d}, tiers: {pro: {unlimited: true}}}
  two:
    when: {job: two}
    key: [tenant]
    consistency: direct
    limits: [{name: calls, rate: 1/365d, burst: 100k}, {name: print, unit: pages, rate: 1/365d, burst: 100k}]
`

// TestJobsOfRunningCluster shows the jobs of node/JOBS.md that watch traffic, files and disks, in nodes that
// took seconds to start.
func TestJobsOfRunningCluster(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	machine.Program(t, "mkfifo")
	c := newSlowCluster(t, trafficJobPolicies, "--usage-interval", "1s")
	c.start(0, 1, 2)
	sweepsBuckets(c)
	recorded := time.Now().Truncate(overview.Step).Add(overview.Step)
	samplesBusyKeys(c)
	run(t, "secret", "add", c.secret).wants(t, 0)
	for i := range c.nodes {
		c.awaitMetric(i, "drossel_secret_step", 1)
	}
	noticesHungDisks(c)

	// An overview records rates too. So only the first one shows that a job has done so.
	c.poll("a step of the history to end", func() bool { return time.Now().After(recorded) })
	var o overview.Overview
	if r := c.run(0, "top --json --once"); json.Unmarshal([]byte(r.stdout), &o) != nil || len(o.History.Admitted) == 0 {
		t.Fatalf("drossel top: %s%s", r.stdout, r.stderr)
	}
	if past := o.History.Admitted[:len(o.History.Admitted)-1]; slices.Max(past) == 0 {
		t.Errorf("the dashboard has no past rates: %v", o.History.Admitted)
	}
	samplesForDoctor(c)
}

// sweepsBuckets waits for the first of many buckets to be removed. They are full again after 0.1 s.
func sweepsBuckets(c *slowCluster) {
	var checks []object
	for _, key := range names("user", 900) {
		checks = append(checks, object{"policy": "brief", "key": key})
	}
	c.checkBatch(0, checks)
	var most [len(c.nodes)]float64
	var swept [len(c.nodes)]bool
	c.poll("each node to sweep a bucket", func() bool {
		for i := range c.nodes {
			groups := c.metric(i, `drossel_groups{table="owned"}`)
			most[i] = max(most[i], groups)
			swept[i] = swept[i] || groups < most[i]
		}
		return !slices.Contains(swept[:], false)
	})
}

// samplesBusyKeys uses up more than half of two limits. Decisions describe only the scarcer one, so the
// consumers of the other are known only if a job has looked at the key.
func samplesBusyKeys(c *slowCluster) {
	from := func(route string, requests, pages int) object {
		return object{
			"attributes": object{"job": "two", "tenant": "acme", "route": route},
			"cost":       requests, "costs": object{"pages": pages},
		}
	}
	c.check(0, from("/bulk", 70_000, 0))
	c.check(0, from("/bulk", 1, 51_000))
	c.poll("drossel why to name the route that prints", func() bool {
		c.checkBatch(0, slices.Repeat([]object{from("/labels", 1, 1)}, 100))
		var denied struct{ Denial string }
		c.post(0, "/v1/check", from("/poster", 1, 50_000), &denied)
		why := c.run(0, "why "+denied.Denial).stdout
		return strings.Contains(why, "the print limit of two") && strings.Contains(why, "/labels")
	})
}

// samplesForDoctor first uses up the samples that a node starts with, so that doctor depends on later ones.
func samplesForDoctor(c *slowCluster) {
	of := func(tier string) []object {
		return slices.Repeat([]object{{"attributes": object{"job": "tiered", "user": "ann", "tier": tier}}}, 300)
	}
	c.checkBatch(0, of("pro"))
	c.poll("doctor to report an unknown tier", func() bool {
		c.checkBatch(0, of("gold"))
		return strings.Contains(c.run(0, "doctor").stdout, `tier "gold"`)
	})
}

// noticesHungDisks blocks the probes of n3, first that of its usage and then that of its data.
func noticesHungDisks(c *slowCluster) {
	release := blockFile(c.t, c.path(2, "usage", "probe"))
	c.awaitMetric(2, "drossel_disk_hung", 1)
	release()
	c.awaitMetric(2, "drossel_disk_hung", 0)

	release = blockFile(c.t, c.path(2, "probe"))
	c.awaitMetric(2, "drossel_disk_hung", 1)
	c.awaitMetric(2, "drossel_ring_partitions_owned", 0)
	c.poll("n3 to fail gRPC health checks", func() bool { return !isServing(c.t, c.nodes[2]) })
	release()
	c.poll("n3 to pass gRPC health checks", func() bool { return isServing(c.t, c.nodes[2]) })
}

// blockFile replaces a file with a named pipe, so that opening it for writing hangs until release is called.
func blockFile(t *testing.T, name string) (release func()) {
	t.Helper()
	pipe := name + ".pipe"
	if out, err := exec.Command("mkfifo", pipe).CombinedOutput(); err != nil {
		t.Fatalf("mkfifo: %v: %s", err, out)
	}
	if err := os.Rename(pipe, name); err != nil {
		t.Fatal(err)
	}
	return func() {
		reader, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { reader.Close() })
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
}

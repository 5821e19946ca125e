package sim

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/nodetest"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
)

var scaleNodes = flag.Int("nodes", 0, "how many nodes TestScale and TestScaleHotKey measure; 0 is a few")

const (
	// scaleLoad is how many checks a second each node is asked for.
	scaleLoad = 200
	// comparisons is how many frames a node causes in a second by comparing policies, tokens and breakers with one peer each.
	// It does so only while their settings differ.
	comparisons = 6
)

// TestScale measures what one node needs in a cluster of whole nodes: idle, under load, and when something changes. It bounds the counts, and only
// reports times and memory.
func TestScale(t *testing.T) {
	machine.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		empty := memoryInUse()
		s := newScaled(t, cmp.Or(*scaleNodes, 12))
		n := float64(s.size)
		heartbeats := 2 * (n - 1) / nodetest.HeartbeatInterval(s.size).Seconds() // with their acknowledgements

		idle := s.measure("an idle second", func() { time.Sleep(time.Second) })
		s.atMost("idle, frames about ownership", idle.frames[ownershipFrames], 1.4*heartbeats)
		s.atMost("idle, other frames", idle.frames[checkFrames]+idle.frames[callFrames], 1)

		busy := s.measure("a second of checks", s.askNewKeys)
		s.atMost("under load, frames about ownership", busy.frames[ownershipFrames], 1.4*heartbeats)
		s.atMost("under load, frames of checks", busy.frames[checkFrames], 2*scaleLoad)
		t.Logf("a node has %.1f MiB and %.0f goroutines", (memoryInUse()-empty)/n/(1<<20), float64(runtime.NumGoroutine())/n)
		time.Sleep(200 * ms) // the last copies are sent

		applied := s.measure("policies are applied", func() { s.applyPolicies("l0") })
		s.atMost("frames to apply policies", applied.frames[callFrames], 20+comparisons) // 8 to pass them on; the rest to fetch them, and to be asked
		renamed := s.measure("a limit is renamed", func() { s.applyPolicies("l1") })
		search := 2 * (1 + float64(s.get(name(0)).Stats().Partitions)/n) // one node asks each node, and lists each partition
		s.atMost("frames to find affected keys", renamed.frames[callFrames], 20+comparisons+search)

		s.measure("a node joins", func() {
			s.start(name(s.size))
			s.awaitOwners()
		})
		time.Sleep(nodetest.LeaseTimeout(s.size + 1)) // no loss is confirmed so soon after a change
		s.measure("a node crashes", func() {
			s.crash(name(1))
			s.awaitOwners()
		})
	})
}

// scaled is a fleet whose frames are counted.
type scaled struct {
	*fleet
	size    int
	traffic traffic
}

// newScaled starts all nodes at once, with disks that name the members. To have them join one by one would take several times as long.
func newScaled(t *testing.T, size int) *scaled {
	s := &scaled{size: size}
	var names []string
	for i := range size {
		names = append(names, name(i))
	}
	slices.Sort(names)
	api := &fleetGroup{policy: "api", limits: []bucket.Limit{{Count: 10, Per: time.Minute, Burst: 10}}}
	s.fleet = newFleet(t, 1, []*fleetGroup{api}, func(c *node.Config) {
		if *scaleNodes > 0 {
			c.Ring = ring.Params{}
		}
		c.Expect, c.Groups = 0, &groupDisk{roster: node.Roster{Members: names}}
		s.traffic.countOn(c)
	})
	s.measure("all start", func() {
		var starting sync.WaitGroup
		for _, id := range names {
			starting.Go(func() { s.start(id) })
			time.Sleep(100 * ms / time.Duration(size)) // their timers are out of step
		}
		starting.Wait()
		s.awaitOwners()
	})
	time.Sleep(time.Second) // copies are made
	return s
}

// awaitOwners waits until living nodes own all partitions, and each of them some.
func (s *scaled) awaitOwners() {
	s.t.Helper()
	for begun := time.Now(); time.Since(begun) < time.Minute; time.Sleep(100 * ms) {
		var last node.Stats
		owned, each := 0, true
		for _, m := range s.living() {
			last = m.Stats()
			owned, each = owned+last.OwnedPartitions, each && last.OwnedPartitions > 0
		}
		if each && owned == last.Partitions {
			return
		}
	}
	s.t.Fatal("after a minute some partition has no owner, or some node no partition")
}

// askNewKeys asks each node for scaleLoad different keys within a second. Their owners must admit all.
func (s *scaled) askNewKeys() {
	var checks sync.WaitGroup
	nodes := s.living()
	for i := range scaleLoad * len(nodes) {
		checks.Go(func() {
			d, err := nodes[i%len(nodes)].Check(context.Background(), policy.Request{Policy: "api", Key: fmt.Sprint(i)})
			if err != nil || !d.Allowed || d.Degraded {
				s.failed.Add(1)
			}
		})
		time.Sleep(time.Second / time.Duration(scaleLoad*len(nodes)))
	}
	checks.Wait()
	if n := s.failed.Load(); n > 0 {
		s.t.Errorf("%d checks of new keys were not admitted by their owners", n)
	}
}

func (s *scaled) applyPolicies(limit string) {
	text := "{version: 1, policies: {api: {key: [k], limits: [{name: " + limit + ", rate: 20/min}]}}}"
	if _, err := s.get(name(0)).Apply(context.Background(), "limits", text); err != nil {
		s.t.Fatal(err)
	}
	if slices.ContainsFunc(s.living(), func(m *member) bool { return m.Stats().Edition == 0 }) {
		s.t.Error("Apply has returned, and not all nodes have the policies")
	}
	time.Sleep(50 * ms) // nodes pass them on
}

// effort is what a node has needed, as the mean of all.
type effort struct {
	frames [frameKinds]float64
	bytes  float64
	cpu    time.Duration
}

// measure logs and returns what a node needs while something is done.
func (s *scaled) measure(what string, do func()) (e effort) {
	s.t.Helper()
	runtime.GC()
	for i := range e.frames {
		s.traffic.frames[i].Store(0)
	}
	s.traffic.bytes.Store(0)
	begun, cpu := time.Now(), cpuTime()
	do()
	n := float64(s.size)
	e.cpu = (cpuTime() - cpu) / time.Duration(s.size)
	e.bytes = float64(s.traffic.bytes.Load()) / n
	for i := range e.frames {
		e.frames[i] = float64(s.traffic.frames[i].Load()) / n
	}
	s.t.Logf("%-20s %5.2f s; for each node: %6.1f ms of CPU, %7.1f kB in %.0f frames about ownership, %.0f of checks and %.0f of calls",
		what, time.Since(begun).Seconds(), 1e3*e.cpu.Seconds(), e.bytes/1e3, e.frames[ownershipFrames], e.frames[checkFrames], e.frames[callFrames])
	return e
}

func (s *scaled) atMost(what string, got, bound float64) {
	s.t.Helper()
	if got > bound {
		s.t.Errorf("%s: %.1f for each node, want at most %.1f", what, got, bound)
	}
}

// memoryInUse is the live heap and the stacks, in bytes.
func memoryInUse() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}

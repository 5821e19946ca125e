package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// wantMergedFromDisk cuts some nodes off before they have replicated their last requests. Then they crash, so
// only their disks have that usage when they return.
func (l *lives) wantMergedFromDisk(outage time.Duration, names ...string) {
	l.t.Helper()
	l.useAll("n1", "open", 7)
	heal := l.cut(names...)
	time.Sleep(3 * time.Second)
	l.crashNow(names...)
	time.Sleep(outage)
	heal()
	for _, name := range names {
		l.start(name)
	}
	time.Sleep(10 * time.Second)
	l.wantUsed("n2", "open", 107)
}

// TestMergeOfLastWrite cuts an owner off at each phase of its periodic writes. Its last write may follow the takeover.
func TestMergeOfLastWrite(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for phase := time.Duration(0); phase < 500*ms; phase += 50 * ms {
		t.Run(fmt.Sprint(phase), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newQuotas(t, 1, true)
				time.Sleep(phase)
				l.wantMergedFromDisk(0, "n5")
			})
		})
	}
}

// TestMergeAfterHandoff loses a node that has just got its partitions, so takeovers start from the former owners' states.
func TestMergeAfterHandoff(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for name, tt := range map[string]struct {
		lost   []string
		outage time.Duration
	}{
		"quorum":    {[]string{"n6"}, 0},
		"no quorum": {[]string{"n6", "n5", "n4"}, quotaHeal + 10*time.Second},
	} {
		for _, delay := range []time.Duration{0, 5 * ms, 10 * ms} {
			t.Run(fmt.Sprint(name, " after ", delay), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newQuotas(t, 1, true)
					l.disks["n6"] = new(groupDisk)
					var joining sync.WaitGroup
					defer joining.Wait()
					joining.Go(func() { l.start("n6") })
					isMoved := func(d policy.Decision) bool { return d.Node == "n6" }
					for end := time.Now().Add(time.Minute); !slices.ContainsFunc(l.askAll("n1", "open", 0), isMoved); {
						if time.Now().After(end) {
							t.Fatal("n6 gets no key")
						}
						time.Sleep(5 * ms)
					}
					time.Sleep(delay)
					l.wantMergedFromDisk(tt.outage, tt.lost...)
				})
			})
		}
	}
}

// TestMachinesReturnOneByOne: after a power loss, partitions change their owners while they wait for disks.
func TestMachinesReturnOneByOne(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for seed := range uint64(max(*manyLives, 5)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newQuotasAt(t, 1, fiveNodes, func(c *node.Config) { c.Heal = quotaHeal })
				r := rand.New(rand.NewPCG(seed, 0))
				l.kill()
				l.begin("n1")
				for _, i := range r.Perm(4) {
					time.Sleep(time.Duration(r.IntN(10)) * time.Second)
					t.Log(time.Now().Format("04:05.00"), fiveNodes[1+i], "starts")
					l.start(fiveNodes[1+i])
				}
				time.Sleep(5 * time.Second)
				l.wantUsed("n1", "open", 100)
				l.wantUsed("n1", "closed", 100)
			})
		})
	}
}

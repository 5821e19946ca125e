package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// A dirDisk is a groupDisk with a directory, as a real store has.
type dirDisk struct {
	*groupDisk
	dir string
}

func (d dirDisk) Dir() string { return d.dir }

func newQuotasWithDirs(t *testing.T) *lives {
	dirs := make(map[string]string)
	for _, name := range fiveNodes {
		dirs[name] = t.TempDir()
	}
	return newQuotasAt(t, 1, fiveNodes, func(c *node.Config) {
		c.Heal = quotaHeal
		c.Groups = dirDisk{c.Groups.(*groupDisk), dirs[c.Name]}
	})
}

// TestReservationsSurviveRestarts: wherever usage comes back from a disk, its reservations and request IDs do too.
func TestReservationsSurviveRestarts(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	type outage func(l *lives, meanwhile func())
	cutAndRestart := func(stop func(*lives, ...string), lasts time.Duration, names ...string) outage {
		return func(l *lives, meanwhile func()) {
			heal := l.cut(names...)
			time.Sleep(2 * time.Second)
			meanwhile()
			stop(l, names...)
			time.Sleep(lasts)
			heal()
			for _, name := range names {
				l.start(name)
			}
		}
	}
	for name, happen := range map[string]outage{
		"one crashes":          cutAndRestart((*lives).crashNow, 0, "n5"),
		"two crash":            cutAndRestart((*lives).crashNow, 0, "n4", "n5"),
		"two stop":             cutAndRestart((*lives).stopCutOff, 0, "n4", "n5"),
		"three crash":          cutAndRestart((*lives).crashNow, 0, "n3", "n4", "n5"),
		"three crash for long": cutAndRestart((*lives).crashNow, quotaHeal+5*time.Second, "n3", "n4", "n5"),
		"one restarts without any network": func(l *lives, meanwhile func()) {
			for _, name := range fiveNodes[:3] {
				defer l.cut(name)()
			}
			time.Sleep(2 * time.Second)
			meanwhile()
			l.crashNow("n5")
			l.start("n5")
		},
		"all crash twice": func(l *lives, meanwhile func()) {
			l.kill()
			l.begin(fiveNodes...)
			time.Sleep(2 * time.Second)
			meanwhile()
			time.Sleep(time.Second)
			l.kill()
			l.begin(fiveNodes...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newQuotasWithDirs(t)
				check := func(key string) error {
					_, err := l.get("n1").Check(t.Context(), policy.Request{Policy: "open", Key: key, Cost: 7, ID: key})
					return err
				}
				before := l.reserveAll(true, time.Minute)
				during := l.reserveAll(true, time.Minute)
				after := l.reserveAll(true, time.Minute)
				l.reserveAll(false, time.Second)   // it expires before the outage
				l.reserveAll(false, 8*time.Second) // and this one later
				time.Sleep(time.Second)
				before("n1", 1)
				l.eachKey(check)
				time.Sleep(2 * time.Second)

				happen(l, func() { during("n1", 2) })
				time.Sleep(10 * time.Second)
				after("n2", 4)
				before("n2", 1)
				l.eachKey(check)
				l.wantUsed("n2", "llm", 7)
				l.wantUsed("n2", "open", 107)
			})
		})
	}
}

// TestSettlementsSurviveStop: a node that is cut off has confirmed settlements, so no caller repeats them.
func TestSettlementsSurviveStop(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		l := newQuotasWithDirs(t)
		settle := l.reserveAll(true, time.Minute)
		time.Sleep(time.Second)
		heal := l.cut("n5")
		time.Sleep(2 * time.Second)
		settle("n5", 10)
		l.stopCutOff("n5")
		if machine.Full() { // it stops again before it has delivered them
			l.start("n5")
			l.stopCutOff("n5")
		}
		heal()
		l.start("n5")
		time.Sleep(5 * time.Second)
		l.wantUsed("n2", "llm", 10)
	})
}

// TestReservationsThroughRandomRestarts: reservations stay open through a series of failures, and are settled or
// expire at random. In the end every key has exactly the settled usage.
func TestReservationsThroughRandomRestarts(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for seed := range uint64(max(*manyLives, 2)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newQuotasWithDirs(t)
				r := rand.New(rand.NewPCG(seed, 0))
				l.reserveAll(true, time.Minute)("n1", 300) // so that a double refund shows in full
				var open []func(string, int64)
				settleSome := func() {
					if len(open) > 0 && r.IntN(2) == 0 {
						open[0]("n1", 1)
						open = open[1:]
					}
				}
				const rounds = 5
				for range rounds {
					open = append(open, l.reserveAll(true, 10*time.Minute))
					life := time.Duration(1+r.IntN(10)) * time.Second
					l.reserveAll(false, life)
					if seed%2 == 1 { // then only disks have the reservations, and most of them are late
						time.Sleep(time.Second)
						l.kill()
						l.begin("n1")
						for _, i := range r.Perm(4) {
							time.Sleep(time.Duration(r.IntN(10)) * time.Second)
							l.start(fiveNodes[1+i])
						}
						time.Sleep(2 * time.Second)
					}
					time.Sleep(time.Duration(r.IntN(1000)) * ms)
					settleSome()
					lost := slices.Clone(fiveNodes[1:])
					r.Shuffle(len(lost), func(i, j int) { lost[i], lost[j] = lost[j], lost[i] })
					lost = lost[:1+r.IntN(len(lost))]
					if len(lost) > 2 { // a quorum that takes over and then crashes may miss what was not replicated
						time.Sleep(300 * ms)
					}
					heal := l.cut(lost...)
					time.Sleep(2 * time.Second)
					settleSome()
					restarted := lost[:1+r.IntN(len(lost))]
					t.Log(lost, "are cut off, and", restarted, "crash")
					l.crashNow(restarted...)
					heal()
					for _, name := range restarted {
						l.start(name)
					}
					time.Sleep(12 * time.Second)
				}
				l.wantUsed("n2", "llm", int64(300+rounds+99*len(open)))
				for _, settle := range open {
					settle("n2", 1)
				}
				l.wantUsed("n2", "llm", 300+rounds)
			})
		})
	}
}

// TestExpectOneJoinsRunningCluster: after an outage, an operator gives every node Expect 1. If each founded a cluster,
// its restored usage would pass for an owner's last state after the next crash.
func TestExpectOneJoinsRunningCluster(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		l := newQuotasWithDirs(t)
		l.kill()
		l.begin("n1")
		for _, name := range []string{"n2", "n5", "n3"} {
			time.Sleep(6 * time.Second)
			l.start(name)
		}
		l.start("n4")
		time.Sleep(2 * time.Second)
		l.useAll("n1", "open", 800)
		time.Sleep(2 * time.Second)

		crashed := []string{"n2", "n4", "n5"}
		heal := l.cut(crashed...)
		time.Sleep(2 * time.Second)
		l.crashNow(crashed...)
		heal()
		for _, name := range crashed {
			l.start(name)
		}
		time.Sleep(15 * time.Second)
		l.wantUsed("n1", "open", 900)
	})
}

// TestLateDisksBringTheirReservations: no node replays them after all have crashed. They count whether or not they
// are settled, and only once.
func TestLateDisksBringTheirReservations(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for name, late := range map[string]time.Duration{"valid": 0, "expired": 15 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				names := fiveNodes[:3]
				l := newQuotasAt(t, 1, names, func(c *node.Config) { c.Heal = quotaHeal })
				l.reserveAll(true, time.Minute) // never settled
				early := l.reserveAll(true, time.Minute)
				slow := l.reserveAll(true, time.Minute)
				last := l.reserveAll(true, time.Hour)
				time.Sleep(2 * time.Second)

				l.kill()
				l.begin("n1")
				time.Sleep(30 * time.Second)
				early("n1", 1)
				time.Sleep(3 * time.Minute)
				slow("n1", 2)
				time.Sleep(late)
				for _, name := range names[1:] {
					l.start(name)
					time.Sleep(5 * time.Second)
				}
				l.wantUsed("n1", "llm", 203)
				last("n1", 4)
				l.wantUsed("n1", "llm", 107)
			})
		})
	}
}

// Nodes restart one by one with Expect 1, while the last usage of the first is only in memory.
func TestSecondFounderKeepsUnwrittenUsage(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		l := newQuotasAt(t, 1, fiveNodes[:3], func(c *node.Config) { c.Heal = quotaHeal })
		settle := l.reserveAll(true, time.Hour)
		time.Sleep(2 * time.Second)

		l.kill()
		l.begin("n1")
		time.Sleep(10 * time.Second)
		l.disks["n1"].fill(true)
		l.useAll("n1", "open", 7)
		settle("n1", 2)
		for _, name := range fiveNodes[1:3] {
			l.start(name)
			time.Sleep(5 * time.Second)
			l.disks["n1"].fill(false)
		}
		l.wantUsed("n1", "open", 107)
		l.wantUsed("n1", "llm", 2)
	})
}

// TestLateDisksAfterResetOfOneLimit: their reservations still count for the other limits of the key.
func TestLateDisksAfterResetOfOneLimit(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	const two = "{name: kept, quota: 1000/month, unit: tokens}, {name: reset, quota: 990/day, unit: tokens}"
	set, err := policy.Parse("limits.yaml", []byte(strings.Replace(quotasYAML, "{quota: 1000/month, unit: tokens}", two, 1)))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		l := newQuotasAt(t, 1, fiveNodes[:3], func(c *node.Config) {
			c.Heal = quotaHeal
			c.Policies = set
		})
		l.reserveAll(true, time.Hour) // never settled
		settle := l.reserveAll(true, time.Hour)
		time.Sleep(2 * time.Second)

		l.kill()
		l.begin("n1")
		time.Sleep(30 * time.Second)
		l.eachKey(func(key string) error {
			_, err := l.get("n1").Reset(t.Context(), policy.ResetRequest{Policy: "llm", Key: key, Name: "reset"})
			return err
		})
		l.expect = 3 // so that they join n1, and bootstrap no cluster of their own
		l.start("n2")
		l.start("n3")
		time.Sleep(10 * time.Second)
		l.wantUsed("n1", "llm", 200)
		settle("n1", 4)
		l.wantUsed("n1", "llm", 104)
		for _, d := range l.askAll("n1", "llm", 0) {
			if d.Limit != 1000 {
				t.Fatalf("the limit that was reset has the least remaining: %+v", d)
			}
		}
	})
}

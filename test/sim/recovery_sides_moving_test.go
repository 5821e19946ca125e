package sim

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestChangingSidesAddUp: a network partition shrinks, splits or moves before it heals. Each step has a verb and
// the numbers of its nodes. A cut lists the sides that are apart from the other nodes, and replaces the last cut.
func TestChangingSidesAddUp(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for name, steps := range map[string]string{
		"a heal in two stages":           "cut 45, use 41, settle 4, cut 5, use 5",
		"the last node restarts":         "cut 45, use 41, cut 5, use 5, settle 5, crash 5",
		"the minority splits":            "cut 45, use 41, settle 4, cut 4 5, use 45",
		"the minority reunites first":    "cut 45, use 4, settle 4, cut 4 5, use 45, cut 45, use 4",
		"the other side is cut next":     "cut 4, use 41, cut 15, use 12, settle 2",
		"the quorum restarts":            "cut 45, use 4, settle 4, crash 123, use 1",
		"both sides restart":             "cut 45, use 4, settle 4, crash 4, crash 5, use 5, crash 123, use 1",
		"a second cut after a restart":   "cut 45, use 51, crash 45, use 4, cut, cut 15, use 12, settle 1, crash 1",
		"two nodes change sides":         "cut 45, use 51, cut 34, use 31, settle 3",
		"two nodes change sides twice":   "settle 3, cut 34, use 31, cut 23, use 21, cut 13, use 12",
		"an owner that waits for disks":  "cut 13, use 12, cut 2, use 21, settle 1",
		"a move, then a restart":         "cut 12, use 13, cut 23, use 21, crash 145, use 21, settle 1",
		"a restart, then the other side": "cut 12, use 13, settle 1, crash 1, use 13, cut 35, use 31",
		"both heirs of one side yield":   "cut 15, use 12, settle 1, cut 34, use 31, cut 12, use 13",
		"a part of a side wins":          "cut 5, use 51, cut 14, use 12, settle 1, cut 23, use 21",
		"a side resumes an older side":   "cut 15, use 12, settle 1, cut 4, use 41, cut 34, use 31",
		"down at the heal":               "cut 45, use 41, settle 4, stop 45, cut, start 4, crash 1234, start 5",
		"down, and its heir has yielded": "cut 45, use 41, stop 5, cut 45, use 4, settle 4, cut, start 5",
		"down while it waits for disks":  "cut 45, use 41, settle 1, crash 123, use 41, cut 13, use 12, stop 13, cut, start 13",
		"the winner restarts":            "cut 34 1, use 3, cut, use 2, crash 123, use 3, settle 1",
		"three sides, then two":          "cut 45 2, use 5, settle 3, crash 12, use 3, cut 42, use 2, cut 51, use 5, cut 42, cut 14",
		"only the replica returns":       "cut 45, use 41, settle 4, stop 5, cut, wait",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { changeSides(t, steps) })
		})
	}
}

func changeSides(t *testing.T, steps string) {
	const heal = 8 * time.Second
	l := newQuotasAt(t, 1, fiveNodes, func(c *node.Config) { c.Heal = heal })
	l.expect = 0
	l.reserveAll(true, time.Hour)("n1", 300) // so that a double refund shows
	settle := l.reserveAll(true, time.Hour)
	var sides []string
	var starting sync.WaitGroup
	used, cost := int64(100), int64(1)
	for step := range strings.SplitSeq(steps+", cut", ", ") {
		time.Sleep(2 * time.Second)
		verb, numbers, _ := strings.Cut(step, " ")
		var names []string
		for _, number := range numbers {
			names = append(names, "n"+string(number))
		}
		switch verb {
		case "cut":
			sides = strings.Fields(numbers)
			l.separate(sides)
			time.Sleep(2 * heal)
		case "use":
			for _, name := range names {
				l.useAll(name, "open", cost)
				used += cost
				cost *= 3 // so that a lost cost and a doubled one cannot cancel out
			}
		case "settle":
			settle(names[0], 4)
		case "wait": // for a rewrite of the disks
			time.Sleep(3 * time.Minute)
		case "stop":
			l.crashNow(names...)
		case "crash":
			l.crashNow(names...)
			fallthrough
		case "start":
			for _, name := range names {
				starting.Go(func() { l.start(name) })
			}
			l.separate(sides)
			time.Sleep(3 * heal)
		default:
			t.Fatalf("unknown step %q", step)
		}
	}
	starting.Wait()
	l.wantUsed("n1", "open", used)
	l.wantUsed("n1", "llm", 304)
}

// After a full stop, the first nodes have continued alone. They still count towards the majority.
func TestLateMajorityReopensLimits(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	const heal = 8 * time.Second
	for _, c := range []struct{ members, first int }{{3, 1}, {5, 1}, {5, 2}} {
		synctest.Test(t, func(t *testing.T) {
			l := newQuotasAt(t, 1, fiveNodes[:c.members], func(c *node.Config) { c.Heal = heal })
			l.kill()
			l.beginTold(0, fiveNodes[:c.first]...)
			for _, name := range fiveNodes[c.first : c.members/2+1] {
				time.Sleep(3 * heal)
				if d := l.ask("n1", "closed", "k0", 1); d.Allowed {
					t.Errorf("%+v: a minority admits before %s starts", c, name)
				}
				l.start(name)
			}
			time.Sleep(2 * heal)
			t.Logf("%+v", c)
			l.useAll("n1", "closed", 1)
		})
	}
}

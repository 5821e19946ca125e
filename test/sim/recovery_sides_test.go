package sim

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestSidesThatRestartAddUp: nodes restart during a network partition, and continue from their disks without a quorum.
func TestSidesThatRestartAddUp(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for name, c := range map[string]struct {
		nodes, survivors int
		sides            [][]string
		lastIsLate       bool // it has not read any disks when the network heals
	}{
		"two single nodes":           {nodes: 3, sides: [][]string{{"n2"}, {"n3"}}},
		"three single nodes":         {nodes: 3, sides: [][]string{{"n1"}, {"n2"}, {"n3"}}},
		"two pairs":                  {nodes: 5, sides: [][]string{{"n1", "n2"}, {"n3", "n4"}}},
		"one beside a quorum":        {nodes: 3, sides: [][]string{{"n3"}, {"n1", "n2"}}},
		"two beside a quorum":        {nodes: 5, sides: [][]string{{"n4", "n5"}, {"n1", "n2", "n3"}}},
		"one beside survivors":       {nodes: 3, survivors: 2, sides: [][]string{{"n3"}, {"n1", "n2"}}},
		"two beside survivors":       {nodes: 5, survivors: 3, sides: [][]string{{"n4", "n5"}, {"n1", "n2", "n3"}}},
		"one beside one survivor":    {nodes: 3, survivors: 1, sides: [][]string{{"n3"}, {"n1"}}},
		"a survivor beside a quorum": {nodes: 3, survivors: 1, sides: [][]string{{"n1"}, {"n2", "n3"}}},
		"survivors beside a quorum":  {nodes: 5, survivors: 2, sides: [][]string{{"n1", "n2"}, {"n3", "n4", "n5"}}},
		"survivors before a quorum":  {nodes: 5, survivors: 2, sides: [][]string{{"n1", "n2"}, {"n3", "n4", "n5"}}, lastIsLate: true},
		"survivors only":             {nodes: 5, survivors: 5, sides: [][]string{{"n1", "n2"}, {"n3", "n4", "n5"}}},
		"one before a later quorum":  {nodes: 3, sides: [][]string{{"n3"}, {"n1", "n2"}}, lastIsLate: true},
		"two before a later quorum":  {nodes: 5, sides: [][]string{{"n4", "n5"}, {"n1", "n2", "n3"}}, lastIsLate: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				names := fiveNodes[:c.nodes]
				l := newQuotasAt(t, 1, names, func(c *node.Config) { c.Heal = quotaHeal })
				l.expect = 0
				l.reserveAll(true, time.Hour)("n1", 300) // so that a double refund shows
				l.reserveAll(false, 10*time.Second)
				during := l.reserveAll(true, time.Hour)
				after := l.reserveAll(true, time.Hour)
				time.Sleep(2 * time.Second)
				var heals []func()
				for _, side := range c.sides {
					heals = append(heals, l.cut(side...))
				}
				down := slices.Clone(names[c.survivors:])
				l.crashNow(down...)
				var starting sync.WaitGroup
				start := func(some []string) {
					for _, name := range some {
						if i := slices.Index(down, name); i >= 0 {
							down = slices.Delete(down, i, i+1)
							starting.Go(func() { l.start(name) })
						}
					}
				}
				early := c.sides
				if c.lastIsLate {
					early = early[:len(early)-1]
				}
				start(slices.Concat(early...))
				time.Sleep(2 * quotaHeal)
				for _, side := range early {
					l.reserveAllAt(side[0], true, time.Hour)(side[len(side)-1], 4)
				}
				during(early[0][0], 16)
				across := l.reserveAllAt(early[0][0], true, time.Hour)
				want := int64(100)
				for i, side := range early {
					l.useAll(side[0], "open", 1<<i)
					want += 1 << i
				}
				time.Sleep(2 * time.Second)
				if c.lastIsLate {
					start(names)
					time.Sleep(300 * ms)
				}

				for _, heal := range heals {
					heal()
				}
				time.Sleep(5 * time.Second)
				start(names)
				time.Sleep(15 * time.Second)
				starting.Wait()
				after("n1", 1)
				across("n1", 2)
				l.wantUsed("n1", "open", want)
				l.wantUsed("n1", "llm", int64(319+4*len(early)))

				time.Sleep(2 * time.Second)
				l.kill()
				l.begin(names...)
				time.Sleep(5 * time.Second)
				l.wantUsed("n1", "open", want)
			})
		})
	}
}

// TestQuorumRestartsAfterTakeover: its disks have usage that the state of the other side must not undo.
func TestQuorumRestartsAfterTakeover(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		l := newQuotasAt(t, 1, fiveNodes[:3], func(c *node.Config) { c.Heal = quotaHeal })
		l.expect = 0
		heal := l.cut("n1")
		time.Sleep(2 * quotaHeal)
		l.useAll("n1", "open", 1)
		l.useAll("n2", "open", 2)
		time.Sleep(2 * time.Second)
		l.crashNow("n2", "n3")
		var starting sync.WaitGroup
		starting.Go(func() { l.start("n2") })
		l.start("n3")
		starting.Wait()
		time.Sleep(10 * time.Second)
		l.useAll("n2", "open", 4)
		heal()
		time.Sleep(10 * time.Second)
		l.wantUsed("n1", "open", 107)
	})
}

// TestMinorityRestartsAfterTakeover: it continues from its disks, which have usage that only it knows.
func TestMinorityRestartsAfterTakeover(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	leave := func(l *lives, names ...string) {
		if err := l.get(names[0]).Leave(l.t.Context()); err != nil {
			l.t.Error(err)
		}
		l.crash(names[0])
	}
	for name, c := range map[string]struct {
		nodes           int
		side, restarted []string
		stop            func(*lives, ...string)
	}{
		"one stops":          {3, []string{"n3"}, []string{"n3"}, (*lives).stopCutOff},
		"one crashes":        {3, []string{"n3"}, []string{"n3"}, (*lives).crashNow},
		"one of two stops":   {5, []string{"n4", "n5"}, []string{"n5"}, leave},
		"one of two crashes": {5, []string{"n4", "n5"}, []string{"n5"}, (*lives).crashNow},
		"two crash":          {5, []string{"n4", "n5"}, []string{"n4", "n5"}, (*lives).crashNow},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newQuotasAt(t, 1, fiveNodes[:c.nodes], func(c *node.Config) { c.Heal = quotaHeal })
				l.expect = 0
				l.reserveAll(true, time.Hour)("n1", 300) // so that a double refund shows
				for cuts := range int64(2) {             // the forks of the first cut are still there at the second
					settle := l.reserveAll(true, time.Hour)
					time.Sleep(2 * time.Second)
					heal := l.cut(c.side...)
					time.Sleep(2 * quotaHeal)
					l.useAll("n1", "open", 1)
					l.useAll(c.side[0], "open", 2)
					settle(c.side[0], 4)
					time.Sleep(2 * time.Second)
					c.stop(l, c.restarted...)
					var starting sync.WaitGroup
					for _, name := range c.restarted {
						starting.Go(func() { l.start(name) })
					}
					time.Sleep(time.Second)
					l.cut(c.side...) // so that gossip does not show the other side to the new processes
					time.Sleep(2 * quotaHeal)
					l.useAll(c.side[0], "open", 4)
					if d := l.ask(c.side[0], "closed", "k0", 1); d.Allowed {
						t.Errorf("a limit that fails closed admits without a quorum: %+v", d)
					}
					time.Sleep(2 * time.Second)
					heal()
					starting.Wait()
					time.Sleep(15 * time.Second)
					l.wantUsed("n1", "open", 107+7*cuts)
					l.wantUsed("n1", "llm", 304+4*cuts)
				}
			})
		})
	}
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestScaleDownAfterStall: the members that stay were declared lost, so they need the disks of those that leave.
func TestScaleDownAfterStall(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for _, readTime := range []time.Duration{0, 250 * ms, time.Second} {
		for _, stalledFor := range []time.Duration{0, 500 * ms, 2 * time.Second} {
			t.Run(fmt.Sprint("a read takes ", readTime, ", stop after ", stalledFor), func(t *testing.T) {
				withSettings(t, 5, func(o *settingsOracle) {
					o.readTime.Store(int64(readTime))
					o.isolate("n1", "n2")
					var healing sync.WaitGroup
					healing.Go(func() {
						time.Sleep(2 * time.Second)
						o.isolate()
					})
					time.Sleep(stalledFor)
					o.end([]string{"n3", "n4", "n5"}, func(n *settingsNode) {
						ctx, cancel := node.LeaveContext(n.Node, 20*time.Second)
						defer cancel()
						if err := n.Leave(ctx); err != nil {
							o.t.Error(err)
						}
					})
					healing.Wait()
					o.settle()
					o.wantAll()
					o.wantChanges(len(o.settings))
				})
			})
		}
	}
}

// TestLeaveDoesNotAwaitLostDisks: owners that wait for other disks delay a departure only briefly.
func TestLeaveDoesNotAwaitLostDisks(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	withSettings(t, 6, func(o *settingsOracle) {
		leave := func(name string, within time.Duration) {
			o.end([]string{name}, func(n *settingsNode) {
				ctx, cancel := context.WithTimeout(o.t.Context(), within)
				defer cancel()
				if err := errors.Join(n.Leave(ctx), ctx.Err()); err != nil {
					o.t.Errorf("%s has not left within %v: %v", name, within, err)
				}
			})
		}
		leave("n6", 3*time.Second)
		o.settle()
		o.kill("n1", "n2")
		time.Sleep(10 * time.Second)
		o.wantAwaited("n1", "n2")
		leave("n5", 10*time.Second)
	})
}

// TestStopWhileSidesMeet: only the memory of a node that has yielded has the usage of its side.
func TestStopWhileSidesMeet(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for _, delay := range []time.Duration{0, 100 * ms, 800 * ms, 1500 * ms} {
		t.Run(delay.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const heal = 8 * time.Second
				l := newQuotasAt(t, 1, fiveNodes, func(c *node.Config) { c.Heal = heal })
				l.expect = 0
				l.separate([]string{"45"})
				time.Sleep(2 * heal)
				l.useAll("n4", "open", 1)
				l.useAll("n1", "open", 3)
				time.Sleep(2 * time.Second)
				l.separate(nil)
				time.Sleep(delay)
				l.leave("n4")
				l.start("n4")
				time.Sleep(heal)
				l.wantUsed("n1", "open", 104)
			})
		})
	}
}

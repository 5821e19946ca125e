package sim

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/nodetest"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestMinorityChangesNoSettings(t *testing.T) {
	for name, fail := range map[string]func(o *settingsOracle){
		"killed":  func(o *settingsOracle) { o.kill("n2", "n3") },
		"cut off": func(o *settingsOracle) { o.isolate("n1") },
	} {
		t.Run(name, func(t *testing.T) {
			withSettings(t, 3, func(o *settingsOracle) {
				fail(o)
				time.Sleep(2 * settingsHeal)
				if d, err := o.running["n1"].Check(o.t.Context(), policy.Request{Policy: "api", Key: "payer0"}); err != nil {
					o.t.Errorf("a check in the minority: %+v, %v", d, err)
				}
				if confirmed := o.changeAll("n1"); confirmed != 0 {
					o.t.Errorf("the minority has confirmed %d changes", confirmed)
				}
				if available := o.readAll("n1"); available == 0 || available == len(o.settings) {
					o.t.Errorf("%d settings are available, want those that n1 had", available)
				}
				o.wantAwaited("n2", "n3")
				if o.running["n2"] == nil {
					o.start("n2") // n3 is not needed
				} else {
					o.changeAll("n2", "n3")
					o.isolate()
				}
				o.settle()
				o.wantAll()
				o.wantChanges(len(o.settings))
			})
		})
	}
}

func TestOperatorRemovesMissingMajority(t *testing.T) {
	machine.Sweep(t)
	for _, after := range []time.Duration{2 * time.Second, 2 * settingsHeal} {
		withSettings(t, 3, func(o *settingsOracle) {
			o.kill("n2", "n3")
			time.Sleep(after)
			for _, name := range []string{"n2", "n3"} {
				if err := o.giveUp(name, "n1"); err != nil {
					o.t.Fatal(err)
				}
			}
			time.Sleep(5 * time.Second)
			o.wantAwaited()
			o.excuse(nil)
			o.wantAll()
			o.wantChanges(len(o.settings))
		})
	}
}

func TestRunningMemberIsNotRemoved(t *testing.T) {
	withSettings(t, 3, func(o *settingsOracle) {
		if err := o.giveUp("n3", "n1"); err == nil || !strings.Contains(err.Error(), "still running") {
			o.t.Errorf("got %v, want a refusal", err)
		}
		if members := o.running["n1"].Status().Members; members != 3 {
			o.t.Errorf("%d members are left, want all 3", members)
		}
		o.kill("n3")
		if err := o.giveUp("n3", "n1"); err != nil { // before the others have noticed
			o.t.Error(err)
		}
		o.settle()
		o.wantAll()
	})
}

func TestLastNodeToStopIsAwaited(t *testing.T) {
	machine.Sweep(t)
	withSettings(t, 3, func(o *settingsOracle) {
		o.stop("n1")
		o.stop("n2")
		o.wantChanges(len(o.settings))
		o.stop("n3")
		for range 2 { // a restart does not end the wait
			o.start("n1", "n2")
			o.settle()
			time.Sleep(2 * settingsHeal)
			o.wantChanges(0)
			if available := o.readAll("n1", "n2"); available != 0 {
				o.t.Errorf("%d settings are read from outdated disks", available)
			}
			o.wantAwaited("n3")
			o.kill("n1", "n2")
		}
		o.start("n1", "n2", "n3")
		o.settle()
		o.wantAll()
	})
}

func TestUnknownSettingsWaitForOperator(t *testing.T) {
	machine.Sweep(t)
	withSettings(t, 5, func(o *settingsOracle) {
		o.kill("n4", "n5")
		time.Sleep(3 * settingsHeal) // both are removed
		o.wantAwaited("n4", "n5")
		o.dirs["n4"], o.dirs["n5"] = new(dataDir), new(dataDir)
		o.start("n4", "n5")
		o.settle()
		time.Sleep(time.Second)
		o.wantAwaited("n4", "n5")

		// A balance whose top-ups are unknown does not start again with the policy's credits.
		closed := 0
		for i := range 100 {
			key := fmt.Sprint("new", i)
			_, _, err := o.running["n1"].Limits(o.t.Context(), policy.KeyLimits{Policy: "prepaid", Key: key})
			if !errors.Is(err, policy.ErrUnavailable) {
				continue
			}
			closed++
			if d, _ := o.running["n1"].Check(o.t.Context(), policy.Request{Policy: "prepaid", Key: key}); d.Allowed {
				o.t.Errorf("credits of %s are spent: %+v", key, d)
			}
			break
		}
		if closed == 0 {
			o.t.Error("no balance is unknown")
		}

		for _, name := range []string{"n4", "n5"} {
			if err := o.giveUp(name, "n1"); err != nil {
				o.t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		o.wantAwaited()
		if members := o.running["n1"].Status().Members; members != 5 {
			o.t.Errorf("%d members are left, want all 5", members)
		}
		o.wantChanges(len(o.settings))
	})
}

func TestRestartWithoutSomeDisks(t *testing.T) {
	machine.Sweep(t)
	for _, graceful := range []bool{false, true} {
		t.Run(fmt.Sprint("graceful ", graceful), func(t *testing.T) {
			withSettings(t, 5, func(o *settingsOracle) {
				time.Sleep(time.Second)
				if graceful {
					o.stop(o.names()...)
				} else {
					o.kill(o.names()...)
				}
				o.start("n1", "n2", "n3")
				time.Sleep(2 * settingsHeal)
				o.wantAwaited("n4", "n5")
				if waiting := o.running["n1"].Stats().MissingSettings["n4"]; waiting > 4 {
					o.t.Errorf("%d partitions of n1 wait, want only those with both copies at n4 and n5", waiting)
				}
				o.dirs["n4"] = new(dataDir)
				o.start("n4", "n5")
				o.settle()
				o.wantAll()
			})
		})
	}
}

func TestScalingNeedsNoCommand(t *testing.T) {
	machine.Sweep(t)
	withSettings(t, 3, func(o *settingsOracle) {
		restart := func() {
			time.Sleep(time.Second)
			names := o.names()
			o.kill(names...)
			o.start(names...)
			o.settle()
			o.wantAll()
			o.wantChanges(len(o.settings))
		}
		for i, replace := range []func(...string){o.stop, o.kill, o.stop} {
			o.start(fmt.Sprint("n", i+4))
			o.settle()
			replace(fmt.Sprint("n", i+1))
			o.settle()
			o.wantChanges(len(o.settings))
		}
		restart()
		o.stop("n6")
		o.stop("n5")
		restart()
	})
}

func TestOldDiskRevivesNothing(t *testing.T) {
	machine.Sweep(t)
	for _, together := range []bool{false, true} {
		t.Run(fmt.Sprint("starts with the others ", together), func(t *testing.T) {
			withSettings(t, 3, func(o *settingsOracle) {
				o.stop("n3")
				for _, s := range o.settings {
					if k, ok := s.(*storedAPIKey); ok {
						err := o.running["n1"].SetAPIKeys(o.t.Context(), []policy.APIKey{{Hash: policy.HashKey(k.text)}})[0].Err
						if k.user.note("", err); err != nil {
							o.t.Fatal(err)
						}
					}
				}
				restart := func(names ...string) {
					o.kill(o.names()...)
					time.Sleep(nodetest.RemovedFor / 2)
					o.start(names...)
					o.settle()
					time.Sleep(15 * time.Second) // the tables are swept
					o.wantAll()
				}
				for range 3 {
					restart("n1", "n2")
				}
				if together {
					restart("n1", "n2", "n3")
				} else {
					o.start("n3")
					o.settle()
					time.Sleep(3 * time.Second)
					o.wantAll()
				}
				restart("n1", "n2", "n3") // its disk now counts as current
			})
		})
	}
}

func TestFleetKeepsSettingsOfInstancesThatWereCutOff(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		c := newSettingsCluster(t)
		c.diskless = true
		o := newSettingsOracle(c, 1, nodeNames(5)...)
		for _, lasts := range []time.Duration{2 * time.Second, settingsForget + time.Second} {
			o.isolate("n4", "n5")
			time.Sleep(lasts)
			o.isolate()
			o.settle()
			time.Sleep(time.Second)
			o.wantAll()
		}
		o.kill("n4", "n5")
		time.Sleep(2 * settingsForget)
		o.wantAwaited()
	})
}

// Two nodes without disks are cut off until the others have removed them. Only they have some settings.
func TestRemovedNodesReturnTheirSettings(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		c := newSettingsCluster(t)
		c.diskless = true
		o := newSettingsOracle(c, 1, nodeNames(5)...)
		for _, side := range [][]string{{"n1", "n2"}, {"n3", "n4"}, {"n2", "n5"}} {
			o.isolate(side...)
			time.Sleep(settingsForget + 2*time.Second)
			o.isolate()
			o.settle()
			time.Sleep(2 * time.Second)
			o.wantAll()
		}
	})
}

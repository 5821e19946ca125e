package sim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// setHung makes disks hang or recover, and waits until the partitions have followed.
func (o *settingsOracle) setHung(hung bool, names ...string) {
	for _, name := range names {
		o.running[name].mount.hung.Store(hung)
	}
	time.Sleep(5 * time.Second)
	if !hung {
		time.Sleep(10 * time.Second)
	}
	synctest.Wait()
}

func TestHungDisksGiveUpTheirPartitions(t *testing.T) {
	machine.Sweep(t)
	for hung := 1; hung <= 2; hung++ {
		withSettings(t, 3, func(o *settingsOracle) {
			all := o.names()
			o.setHung(true, all[:hung]...)
			if !slices.Equal(o.owners(), all[hung:]) || !slices.Equal(o.ready(), all[hung:]) {
				o.t.Errorf("%d disks hang: %v own partitions, and %v are ready", hung, o.owners(), o.ready())
			}
			if c := o.running["n1"].Stats().Capacity; !c.DiskHangs {
				o.t.Errorf("n1 reports %+v", c)
			}
			o.wantChanges(len(o.settings))
			o.setHung(false, all[:hung]...)
			if !slices.Equal(o.owners(), all) || !slices.Equal(o.ready(), all) {
				o.t.Errorf("after the recovery %v own partitions, and %v are ready", o.owners(), o.ready())
			}
			o.wantAll()
		})
	}
}

func TestLimitsAreDecidedWhileAllDisksHang(t *testing.T) {
	withSettings(t, 3, func(o *settingsOracle) {
		all := o.names()
		o.setHung(true, "n1")
		o.setHung(true, all...)
		if !slices.Equal(o.owners(), all) || !slices.Equal(o.ready(), all) {
			o.t.Errorf("%v own partitions, and %v are ready", o.owners(), o.ready())
		}
		for _, name := range all {
			d, err := o.running[name].Check(o.t.Context(), policy.Request{Policy: "api", Key: "payer0"})
			if err != nil || d.Degraded {
				o.t.Errorf("a check at %s: %+v, %v", name, d, err)
			}
		}
	})
}

// The roster on a hung disk still claims the partitions that its node has given up since.
func TestHungDiskIsNotTakenForTheLastHolder(t *testing.T) {
	machine.Sweep(t)
	withSettings(t, 5, func(o *settingsOracle) {
		o.setHung(true, "n1")
		o.wantChanges(len(o.settings))
		o.kill(o.names()...)
		o.start("n1", "n4", "n5")
		time.Sleep(settingsHeal)
		o.readAll(o.names()...)
		o.start("n2", "n3")
		o.settle()
		o.wantAll()
	})
}

package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/test/machine"
)

// failWrites makes all writes of some nodes fail.
func (h *history) failWrites(names ...string) {
	h.say("writes fail at %s", names)
	for _, name := range names {
		h.running[name].mount.failing.Store(true)
	}
}

// startWithout starts all other nodes, which must serve nothing outdated.
func (h *history) startWithout(late ...string) {
	h.start(slices.DeleteFunc(h.stopped(), func(name string) bool { return slices.Contains(late, name) })...)
	time.Sleep(settingsHeal)
	h.readAll(h.ready()...)
	h.readBalances()
	h.spendAll(h.ready()...)
}

// The disk of n1 accepts no write at all, so only the other nodes can know that it is outdated.
func TestFailingDiskIsNotTakenForCurrent(t *testing.T) {
	machine.Sweep(t)
	for _, c := range []struct {
		size int
		late []string
	}{
		{3, []string{"n2"}},
		{3, []string{"n3"}},
		{5, []string{"n2", "n3"}},
	} {
		t.Run(fmt.Sprint(c.size, " nodes without ", c.late), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHistory(newSettingsCluster(t), 1, c.size)
				h.failWrites("n1")
				h.changeAll(h.names()...)
				h.spendAll(h.names()...)
				time.Sleep(5 * time.Second)
				h.wantChanges(len(h.settings))
				h.powerOff()
				h.startWithout(c.late...)
				h.finish()
			})
		})
	}
}

// failInStore makes a write fail in the real data directory of a stopped node. Unlike a mount, that can record the
// failure on a full disk.
func (h *history) failInStore(name string) {
	h.withStore(name, func(dir string) error {
		s, err := store.Open(dir, nil)
		if err != nil {
			return err
		}
		if err := os.Mkdir(filepath.Join(dir, "groups-0000000000000002.journal.new"), 0o700); err != nil {
			return err
		}
		if _, err := s.KeepBatches(nil); err == nil {
			h.t.Fatal("the write has succeeded")
		}
		return s.Close()
	})
}

// The latest changes are on one disk only, because partitions could not leave the full ones, or not in time.
func TestFullDiskIsNotTakenForCurrent(t *testing.T) {
	machine.Sweep(t)
	for name, c := range map[string]struct {
		size             int
		full, lost, late []string
		atOnce           bool
	}{
		"two of three are full":     {size: 3, full: []string{"n1", "n2"}, late: []string{"n3"}},
		"four of five are full":     {size: 5, full: nodeNames(4), late: []string{"n5"}},
		"a witness is full":         {size: 3, full: []string{"n1"}, lost: []string{"n3"}, late: []string{"n2"}},
		"all crash at once":         {size: 3, full: []string{"n1"}, late: []string{"n2"}, atOnce: true},
		"two are late after that":   {size: 5, full: []string{"n1"}, late: []string{"n2", "n3"}, atOnce: true},
		"all full disks come back":  {size: 3, full: []string{"n1", "n2"}},
		"only the full one is late": {size: 3, full: []string{"n1"}, late: []string{"n1"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHistory(newSettingsCluster(t), 1, c.size)
				h.failWrites(c.full...)
				h.kill(c.lost...)
				if !c.atOnce {
					h.spendAll(h.names()...)
					time.Sleep(5 * time.Second)
					h.spendAll(h.names()...)
				}
				h.changeAll(h.names()...)
				h.kill(h.names()...)
				time.Sleep(deadAfter + time.Second)
				for _, name := range c.full {
					h.failInStore(name)
				}
				h.startWithout(c.late...)
				h.powerOff() // the disks work again, but have still missed the changes
				h.startWithout(c.late...)
				h.finish()

				// Once they have caught up, a single missing disk closes nothing.
				h.start(h.powerOff()[:c.size-1]...)
				time.Sleep(settingsHeal)
				h.wantAll()
			})
		})
	}
}

func TestFailingDiskOwnsNothingUntilItRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(newSettingsCluster(t), 1, 3)
		h.failWrites("n1")
		h.spendAll(h.names()...)
		for range 8 { // longer than a retry and the request to be avoided
			time.Sleep(5 * time.Second)
			if owners := h.owners(); slices.Contains(owners, "n1") || len(h.ready()) != 3 {
				t.Fatalf("%v own partitions, and %v are ready", owners, h.ready())
			}
		}
		h.running["n1"].mount.failing.Store(false)
		time.Sleep(15 * time.Second)
		h.finish()
	})
}

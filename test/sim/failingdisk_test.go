package sim

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// failWrites makes all writes of some nodes fail, and changes every setting and account.
func (h *history) failWrites(names ...string) {
	h.say("writes fail at %s", names)
	for _, name := range names {
		h.running[name].mount.failing.Store(true)
	}
	h.changeAll(h.names()...)
	h.spendAll(h.names()...)
}

// restartWithout starts all other nodes, which may then serve nothing outdated, and later the late ones.
func (h *history) restartWithout(late ...string) {
	h.start(slices.DeleteFunc(h.stopped(), func(name string) bool { return slices.Contains(late, name) })...)
	time.Sleep(settingsHeal)
	h.readAll(h.ready()...)
	h.readBalances()
	h.spendAll(h.ready()...)
	h.finish()
}

// The disk of n1 accepts no write at all, so only the other nodes can know that it is outdated.
func TestFailingDiskIsNotTakenForCurrent(t *testing.T) {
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
				time.Sleep(5 * time.Second)
				h.wantChanges(len(h.settings))
				h.powerOff()
				h.restartWithout(c.late...)
			})
		})
	}
}

func TestFailingDiskOwnsNothingUntilItRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(newSettingsCluster(t), 1, 3)
		h.running["n1"].mount.failing.Store(true)
		h.spendAll(h.names()...)
		for range 8 { // longer than a retry and the request to be avoided
			time.Sleep(5 * time.Second)
			if owners := h.owners(); slices.Contains(owners, "n1") || len(h.ready()) != 3 {
				t.Fatalf("%v own partitions, and %v are ready", owners, h.ready())
			}
		}
		h.running["n1"].mount.failing.Store(false)
		time.Sleep(25 * time.Second)
		h.finish()
	})
}

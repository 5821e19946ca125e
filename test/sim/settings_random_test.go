package sim

import (
	"cmp"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestSettingsHistories mixes changes of settings, spending, and requests of blocked customers with kills,
// partitions, stalls, graceful stops, scaling, second clusters, imports, and lost, damaged and late disks.
// Every other history ends with refunds, retries and erasures.
// -fleets N runs N histories, and -seed N one, or the first of them.
func TestSettingsHistories(t *testing.T) {
	machine.Sweep(t)
	first, count := uint64(1), uint64(machine.Seeds(2, 10, 40))
	if *fleets != 0 {
		count = uint64(*fleets)
	}
	if *seed != 0 {
		first, count = *seed, uint64(max(*fleets, 1))
	}
	for s := first; s < first+count; s++ {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { playHistory(t, s) })
		})
	}
}

// TestRareSettingsHistories plays the histories in which three origins meet, a claim is outdated, two
// minorities continue from one state, or a minority continues from a state that it has just handed off.
func TestRareSettingsHistories(t *testing.T) {
	machine.Heavy(t)
	for _, s := range []uint64{86, 241, 469, 533, 547, 563, 710} {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { playHistory(t, s) })
		})
	}
}

// TestSettingsWithGuests moves the seats between the faults, by replacing nodes under new names.
func TestSettingsWithGuests(t *testing.T) {
	machine.Sweep(t)
	for i := range uint64(cmp.Or(*fleets, machine.Few(1, 3))) {
		s := cmp.Or(*seed, 1) + i
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSettingsCluster(t)
				c.diskless = true
				c.seats = 5
				h := &history{settingsOracle: newSettingsOracle(c, s, nodeNames(7)...)}
				for round := range 4 {
					old := h.some(h.names(), 1)
					h.start(fmt.Sprint("new-", s, "-", round))
					h.changeAll(h.ready()...)
					h.stop(old...)
					h.disklessFault()
					h.readAll(h.ready()...)
					h.changeAll(h.ready()...)
					h.settle()
				}
				h.wantAll()
			})
		})
	}
}

func playHistory(t *testing.T, seed uint64) {
	c := newSettingsCluster(t)
	c.diskless = seed%8 == 0
	size := []int{3, 5, 3, 4, 2, 1, 3}[seed%7]
	if c.diskless {
		size = 5
	}
	if seed%21 == 9 {
		c.partitions = manyPartitions
	}
	h := newHistory(c, seed, size)
	for range 7 {
		switch {
		case c.diskless:
			h.disklessFault()
		case h.random.IntN(7) == 0:
			h.finish()
			episodes[h.random.IntN(len(episodes))].play(h)
		default:
			h.fault()
		}
		h.useCredentials()
		h.pause()
		h.readAll(h.ready()...)
		h.readBalances()
		if h.random.IntN(4) > 0 {
			h.spendAll(h.ready()...)
			h.useCredentials()
			h.changeAll(h.ready()...)
		}
		if t.Failed() {
			return
		}
	}
	h.finish()
	if !c.diskless && seed%2 == 0 {
		h.undoJobs()
		h.finish()
	}
}

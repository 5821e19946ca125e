package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

var (
	seeds = flag.Int("seeds", 0, "how many seeds TestRandom runs, from 1 up; 0 is a few")
	story = flag.Bool("story", false, "let the nodes of a fleet log what happens")
	seed  = flag.Uint64("seed", 0, "the one seed that TestRandom runs, instead")
)

var fleets = flag.Int("fleets", 0, "how many seeds TestFleetPlanned and TestFleetFaults run, from 1 up; 0 is a few")

// fleetSeeds are the seeds to run: -seed alone, or -fleets of them.
func fleetSeeds(t *testing.T) func(yield func(uint64) bool) {
	t.Helper()
	return func(yield func(uint64) bool) {
		if *seed != 0 {
			yield(*seed)
			return
		}
		for s := range uint64(cmp.Or(*fleets, machine.Seeds(1, 2, 5))) {
			if !yield(s + 1) {
				return
			}
		}
	}
}

var manyLives = flag.Int("lives", 0, "how many clusters TestRepeatedClusterRestarts has end and start again; 0 is a few")

// figures marks a long test that measures, and to which the race detector adds nothing.
func figures(t *testing.T) {
	t.Helper()
	machine.SkipRace(t)
	machine.Heavy(t)
}

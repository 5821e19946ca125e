package sim

import (
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestFleetPlanned lets nodes join and leave at random. Nothing may be over-admitted, and every check must be
// decided normally.
func TestFleetPlanned(t *testing.T) {
	machine.Sweep(t)
	for seed := range fleetSeeds(t) {
		t.Log(runRandom(t, seed, false, false))
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// TestFleetFaults adds crashes and network partitions to TestFleetPlanned.
func TestFleetFaults(t *testing.T) {
	for seed := range fleetSeeds(t) {
		t.Log(runRandom(t, seed, true, false))
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

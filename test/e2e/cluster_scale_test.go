package e2e

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestScaleAndRoll grows a cluster, restarts its nodes one by one and shrinks it again, under load from all sides. All
// keys are used up before. No restart gives one of them anything, and nobody who asks notices.
func TestScaleAndRoll(t *testing.T) {
	takesLong(t)
	t.Parallel()
	begun := time.Now()
	size, rolls := 4, 2
	if *long {
		size, rolls = 5, 5
	}
	r := newRoster(t, 3, 300)
	for n := 4; n <= size; n++ {
		r.step(t, fmt.Sprint("grow to ", n), func() {
			r.join(t, fmt.Sprint("n", n))
			agreed(t, r.now...)
		})
	}
	for range rolls {
		r.step(t, "restart "+r.now[0].name, func() { r.join(t, r.leave(t)) }) // the next goes when this one is ready
	}
	r.step(t, "whole again", func() { agreed(t, r.now...) })
	for n := size - 1; n >= 3; n-- {
		r.step(t, fmt.Sprint("shrink to ", n), func() {
			r.leave(t)
			agreed(t, r.now...)
		})
	}
	r.transfers(t)
	client := newWeb(t)
	deciders := slices.Sorted(maps.Values(owners(t, client, r.now[0], "api", r.load.keys)))
	if deciders = slices.Compact(deciders); len(deciders) != 3 {
		t.Errorf("decided by %q, want all three", deciders)
	}
	r.exact(t, begun)
}

// TestDeployment replaces every node by one with another name, as deployments do: first the new one is started, then an
// old one is stopped.
func TestDeployment(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	begun := time.Now()
	r := newRoster(t, 3, 60)
	for i := range 3 {
		name := fmt.Sprint("n", i+4)
		r.step(t, name+" for "+r.now[0].name, func() {
			r.join(t, name)
			r.leave(t)
		})
	}
	r.step(t, "whole again", func() { agreed(t, r.now...) })
	r.transfers(t)
	r.exact(t, begun)
}

package sim

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/node"
)

// TestFoundingVersion starts new nodes at the same time. Each has the cluster's version when it accepts checks.
func TestFoundingVersion(t *testing.T) {
	for unfinalized, want := range map[string]uint32{"": node.LatestClusterVersion, name(0): 1, name(2): 1} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, fleetGroups(), func(c *node.Config) { c.Expect, c.Unfinalized = 3, c.Name == unfinalized })
			var started sync.WaitGroup
			for i := range 3 {
				started.Go(func() {
					if got := f.start(name(i)).Stats().ClusterVersion; got != want {
						t.Errorf("unfinalized %q: %s starts with version %d, want %d", unfinalized, name(i), got, want)
					}
				})
			}
			started.Wait()
			f.settle()
			if got := f.start(name(3)).Stats().ClusterVersion; got != want {
				t.Errorf("unfinalized %q: a later node starts with version %d, want %d", unfinalized, got, want)
			}
		})
	}
}

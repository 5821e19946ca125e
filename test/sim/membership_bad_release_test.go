package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

func nextBuild(c *node.Config) { c.Build = "next" }

// TestLifeCrashingReleaseLosesNothing crashes several instances of a new build at once.
func TestLifeCrashingReleaseLosesNothing(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	lifeBySize(t, func(_ *testing.T, d *deployment, n int) {
		d.launch(max(n, 3), nil)
		d.crashLoop(max(n/2, 2), nextBuild)
		d.finishLossless(true)
	})
}

// TestLifeCrashingHalfLosesNothing has a surge of 100 %, so that each crash also costs the quorum.
func TestLifeCrashingHalfLosesNothing(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	lifeBySize(t, func(_ *testing.T, d *deployment, n int) {
		n = min(n, 12)
		d.launch(n, nil)
		d.crashLoop(n, nextBuild)
		d.finishLossless(true)
	})
}

// TestLifeCrashesWithinOneBuildLoseCounts shows that the tests above depend on the build.
func TestLifeCrashesWithinOneBuildLoseCounts(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	life(t, "n=3", func(t *testing.T, d *deployment) {
		d.launch(3, nil)
		d.crashLoop(2, nil)
		if d.finish(true) == 0 {
			t.Error("no key had both copies on the instances that crashed")
		}
	})
}

// TestLifeRollbackRestoresLimits withdraws a release whose policy file has a higher revision, and halves all limits.
func TestLifeRollbackRestoresLimits(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	good := func(c *node.Config) { c.PolicySource = node.Source{Kind: node.SourceFile, Revision: 1000} }
	for _, tt := range []struct {
		name            string
		complete, crash bool
	}{
		{name: "canary"},
		{name: "crashed canary", crash: true},
		{name: "complete rollout", complete: true},
	} {
		life(t, tt.name, func(t *testing.T, d *deployment) {
			bad := func(c *node.Config) {
				nextBuild(c)
				c.Policies = d.policies[1]
				c.PolicySource = node.Source{Kind: node.SourceFile, Revision: 2000}
			}
			keys := d.freshKeys("daily")
			wantAdmitted := func(when string, at *pod, cost int64, want int) {
				t.Helper()
				if got, degraded := d.probe(at, keys, cost); got != want || degraded > 0 {
					t.Fatalf("%s: %d keys may spend %d, %d by fallback; want %d", when, got, cost, degraded, want)
				}
			}

			old := d.launch(3, good)
			canary := d.scaleUp(1, bad)[0]
			wantAdmitted("at the canary", canary, 1, len(keys))
			time.Sleep(6 * time.Second)
			wantAdmitted("beside the canary", old[0], 9, 0)
			switch {
			case tt.complete:
				d.mustRoll(old, rollout{to: bad, surge: 2, stop: d.terminate})
				d.mustRoll(d.running(), rollout{to: good, surge: 2, stop: d.terminate})
			case tt.crash:
				d.kill(canary)
			default:
				d.terminate(canary)
			}
			d.pending.Wait()
			time.Sleep(5 * time.Second)
			synctest.Wait()
			wantAdmitted("after the rollback", d.running()[0], 9, len(keys))
			wantAdmitted("at the restored limit", d.running()[1], 1, 0)
			d.finishLossless(tt.crash)
		})
	}
}

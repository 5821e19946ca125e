package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// life runs a scenario in virtual time: with -seed, or with -fleets seeds, or with one.
func life(t *testing.T, name string, scenario func(t *testing.T, d *deployment)) {
	for i := range uint64(max(*fleets, 1)) {
		seed := cmp.Or(*seed, 1) + i
		t.Run(fmt.Sprint(name, ",seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { scenario(t, newDeployment(t, seed)) })
		})
	}
}

// lifeSizes returns the fleet sizes to test. The large ones need -fleets.
func lifeSizes(t *testing.T) []int {
	if *fleets > 0 {
		return []int{2, 3, 4, 8, 24}
	}
	return []int{2, 4}[:machine.Some(t, 1, 1, 2)]
}

// lifeBySize runs a scenario for each of lifeSizes.
func lifeBySize(t *testing.T, scenario func(t *testing.T, d *deployment, n int)) {
	for _, n := range lifeSizes(t) {
		life(t, fmt.Sprint("n=", n), func(t *testing.T, d *deployment) { scenario(t, d, n) })
	}
}

func (d *deployment) mustRoll(old []*pod, r rollout) {
	d.t.Helper()
	if !d.roll(old, r) {
		d.t.Fatal("the rollout has stalled")
	}
}

// withoutRecovery makes a loss of quorum permanent, so that a test notices it.
func withoutRecovery(c *node.Config) { c.Heal = -1 }

func staticSeeds(c *node.Config) { c.Join = []string{"127.0.0.1:7946"} }

func TestLifeGracefulRollout(t *testing.T) {
	machine.SkipRace(t)
	lifeBySize(t, func(t *testing.T, d *deployment, n int) {
		d.mustRoll(d.launch(n, nil), rollout{surge: (n + 3) / 4, unavailable: n / 4, stop: d.terminate})
		d.mustRoll(d.running(), rollout{surge: n, stop: d.terminate})
		d.finishLossless(false)
	})
}

func TestLifeRolloutWithoutCloseKeepsQuorum(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	lifeBySize(t, func(t *testing.T, d *deployment, n int) {
		old := d.launch(n, withoutRecovery)
		d.fault(true) // an owner and its replica may be killed together
		d.mustRoll(old, rollout{to: withoutRecovery, surge: (n + 3) / 4, unavailable: n / 4, stop: d.kill})
		d.finish(true)
	})
}

func TestLifeKillsThreeSecondsApartLoseNothing(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	replace := func(d *deployment, n int, r release) {
		for _, p := range d.launch(n, r) {
			d.create(r, 2*time.Second)
			time.Sleep(3 * time.Second)
			d.kill(p)
		}
		d.scaleUp(1, r) // with static seeds, a replacement triggers the last removal
		d.finishLossless(true)
	}
	lifeBySize(t, func(_ *testing.T, d *deployment, n int) { replace(d, n, withoutRecovery) })
	life(t, "static seeds", func(_ *testing.T, d *deployment) { replace(d, 3, staticSeeds) })
}

// TestLifeAutoscaling shrinks by one instance every 700 ms, which is less than Settle.
func TestLifeAutoscaling(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	peak := max(8, slices.Max(lifeSizes(t)))
	life(t, fmt.Sprint("peak=", peak), func(t *testing.T, d *deployment) {
		d.launch(1, nil)
		for n := 1; n < peak; n *= 2 {
			d.scaleUp(min(n, peak-n), nil)
		}
		time.Sleep(3 * time.Second)
		for _, p := range d.running()[:peak-1] {
			d.terminate(p)
			time.Sleep(700 * ms)
		}
		d.finishLossless(false)
		if d.slowestExit > 3*time.Second {
			t.Errorf("Close took %v", d.slowestExit)
		}
	})
}

func TestLifeHalfIsReplaced(t *testing.T) {
	machine.Sweep(t)
	lifeBySize(t, func(t *testing.T, d *deployment, n int) {
		pods := d.launchAndIdle(n, nil, 45*time.Second) // all have seen each other in DNS
		half := (n + 1) / 2
		d.kill(pods[:half]...)
		d.pending.Wait()
		changed := time.Now().Add(d.dns.staleness()) // at the latest
		for range half {
			d.create(nil, time.Second)
		}
		for !d.ownersDecide(pods[n-1]) {
			if time.Since(changed) > 5*time.Second {
				t.Fatal("fallbacks still decide 5 s after DNS changed")
			}
			time.Sleep(100 * ms)
		}
		t.Logf("owners decide after %v", time.Since(changed)+d.dns.staleness())
		if lost := d.finish(true); half == 1 && lost > 0 {
			t.Errorf("%d counts are lost, although the survivor had all replicas", lost)
		}
	})
}

// TestLifeAllCloseWhileReplacementsStart varies the start of the replacements around the last handoff.
func TestLifeAllCloseWhileReplacementsStart(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for _, head := range []time.Duration{0, 3 * ms, 30 * ms, 200 * ms} {
		life(t, fmt.Sprint("head start=", head), func(t *testing.T, d *deployment) {
			old := d.launch(3, withoutRecovery)
			d.fault(true)
			d.stop.Store(true) // the oracle does not cover a cluster that is founded anew
			for range old {
				d.create(withoutRecovery, 0)
			}
			time.Sleep(head)
			d.terminate(old...)
			if lost := d.finish(true); head >= 200*ms && lost > 0 {
				t.Errorf("%d counts are lost", lost)
			}
		})
	}
}

// crashLoop starts instances of a release that crashes twice, and deletes them as a rollback does. They
// restart under their names, and stay listed meanwhile.
func (d *deployment) crashLoop(n int, r release) {
	bad := d.scaleUp(n, r)
	time.Sleep(2 * time.Second)
	d.fault(n > 1)
	for _, p := range bad {
		d.unload(d.get(p.name))
		d.pending.Go(func() {
			time.Sleep(ms)
			d.crash(p.name)
			time.Sleep(3 * time.Second)
			d.start(p.name)
		})
	}
	d.pending.Wait()
	time.Sleep(2 * time.Second)
	d.kill(bad...)
}

func TestLifeCrashingCanaryIsRolledBack(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	lifeBySize(t, func(t *testing.T, d *deployment, n int) {
		d.dns = dnsBehavior{} // a list of three keeps a member that a cache never listed until Forget
		d.launch(n, nil)
		d.crashLoop(1, nil)
		d.finishLossless(true)
	})
}

// TestLifeSlowMembersRejoinWithTheirUsage stalls two of five, so that some keys lose owner and replica.
func TestLifeSlowMembersRejoinWithTheirUsage(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for _, stall := range []time.Duration{3 * time.Second, 6 * time.Second} {
		life(t, stall.String(), func(t *testing.T, d *deployment) {
			pods := d.launch(5, nil)
			d.isolate(stall, pods[:2]...)
			if n := d.get(pods[4].name).Stats().Members; n != 3 {
				t.Errorf("%d members after a stall of %v, want 3", n, stall)
			}
			d.finishLossless(true)
		})
	}
}

// TestLifeMixed draws the events of a fleet's life at random, each during a pause or a network partition.
func TestLifeMixed(t *testing.T) {
	machine.Sweep(t)
	events := machine.Some(t, 1, 1, 4)
	life(t, "random", func(t *testing.T, d *deployment) {
		r := rand.New(rand.NewPCG(d.dice.Uint64(), 22))
		d.dns.lag = time.Duration(r.IntN(1000)) * ms
		d.launch(3+r.IntN(3), nil)
		for range events {
			pods := d.running()
			r.Shuffle(len(pods), func(i, j int) { pods[i], pods[j] = pods[j], pods[i] })
			n := len(pods)
			side := pods[n-1-r.IntN(n/2):]
			lasts := time.Duration(300+r.IntN(6000)) * ms
			time.Sleep(time.Second)
			var fault sync.WaitGroup
			fault.Go(func() { d.isolate(lasts, side...) })
			d.fault(true)
			event := r.IntN(5)
			t.Logf("%v: event %d while %d of %d are cut off for %v", time.Since(d.began), event, len(side), n, lasts)
			switch event {
			case 0:
				d.mustRoll(pods, rollout{surge: 2, stop: d.terminate})
			case 1:
				d.mustRoll(pods, rollout{surge: 1, stop: d.kill})
			case 2:
				d.terminate(d.scaleUp(n, nil)...)
			case 3:
				d.crashLoop(2, nil)
			case 4:
				d.kill(pods[:n/2]...)
				d.scaleUp(n/2, nil)
			}
			fault.Wait()
			d.pending.Wait()
			d.converge(15 * time.Second)
		}
		d.finish(true)
	})
}

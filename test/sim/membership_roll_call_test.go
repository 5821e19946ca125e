package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

func firstFounds(c *node.Config) {
	if strings.HasSuffix(c.Name, "-0") {
		c.Expect = 1
	}
}

// TestLifeSplitIsReported lists an instance that the others cannot reach.
func TestLifeSplitIsReported(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	life(t, "one of three", func(t *testing.T, d *deployment) {
		pods := append(d.scaleUp(1, nil), d.scaleUp(2, nil)...)
		wantAfter := func(wait time.Duration, want int) {
			t.Helper()
			time.Sleep(wait)
			if got := d.get(pods[1].name).Stats().UnjoinedAddresses; got != want {
				t.Errorf("%d unjoined addresses, want %d", got, want)
			}
		}
		d.partition(pods[0])
		wantAfter(time.Minute, 0)
		wantAfter(time.Minute, 1)
		d.partition()
		wantAfter(20*time.Second, 0)
	})
}

// TestLifeRollCallApplies kills one of two instances, both of which have joined a running cluster.
func TestLifeRollCallApplies(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for _, c := range []struct {
		name     string
		release  release
		dns      dnsBehavior
		recovers bool
		warns    bool
	}{
		{name: "by default", recovers: true},
		{name: "with a DNS cache", dns: clusterDNS, recovers: true},
		{name: "with a DNS cache and Expect", dns: clusterDNS, release: firstFounds, recovers: true},
		{name: "not if the cache outlasts JoinTimeout", dns: clusterDNS, warns: true,
			release: func(c *node.Config) { c.JoinTimeout = 0 }},
		{name: "if DNS lags behind readiness", dns: dnsBehavior{lag: 3 * time.Second}, recovers: true},
		{name: "not if DNS lists only ready instances", dns: dnsBehavior{onlyReady: true}, warns: true},
		{name: "not if disabled", release: func(c *node.Config) { c.DisableRollCall = true }},
		{name: "not without recovery", release: withoutRecovery},
		{name: "not with static seeds", release: staticSeeds},
		{name: "not with disks", release: func(c *node.Config) { c.Store = new(disk) }},
	} {
		life(t, c.name, func(t *testing.T, d *deployment) {
			d.dns = c.dns
			founder := d.create(c.release, c.dns.lag)
			d.pending.Wait()
			pods := d.scaleUp(2, c.release)
			d.terminate(founder)
			time.Sleep(4 * time.Second)
			if got := d.get(pods[1].name).Stats().RollCallUnavailable; got != c.warns {
				t.Errorf("RollCallUnavailable: %v, want %v", got, c.warns)
			}
			time.Sleep(c.dns.cache * 3 / 2) // DNS lists both, and they have looked
			d.kill(pods[0])
			time.Sleep(c.dns.staleness() + 5*time.Second)
			if got := d.ownersDecide(pods[1]); got != c.recovers {
				t.Errorf("recovered: %v, want %v", got, c.recovers)
			}
		})
	}
}

func TestLifeFailClosedReopensAfterHeal(t *testing.T) {
	const heal = 15 * time.Second
	r := func(c *node.Config) { c.Heal = heal }
	life(t, "with only new instances", func(t *testing.T, d *deployment) {
		d.dns = dnsBehavior{} // Heal counts from the change of DNS
		pods := append(d.scaleUp(1, r), d.scaleUp(1, r)...)
		time.Sleep(2 * time.Second)
		d.kill(pods[0])
		lost := time.Now()
		fresh := d.scaleUp(2, r)
		d.terminate(pods[1])
		time.Sleep(heal - time.Since(lost))
		if admitted, _ := d.probe(fresh[0], d.freshKeys("closed"), 1); admitted > 0 {
			t.Errorf("%d keys are admitted before Heal", admitted)
		}
		time.Sleep(6 * time.Second)
		keys := d.freshKeys("closed")
		if admitted, _ := d.probe(fresh[0], keys, 1); admitted != len(keys) {
			t.Errorf("%d of %d new keys are admitted after Heal", admitted, len(keys))
		}
	})
}

// TestLifePartitionAndDNS cuts one of three off. If DNS hides running instances, which the roll call
// assumes that it does not, each side admits one burst, but limits that fail closed stay closed on one.
func TestLifePartitionAndDNS(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for name, hides := range map[string]bool{"truthful": false, "hides the other side": true} {
		life(t, name, func(t *testing.T, d *deployment) {
			d.dns = dnsBehavior{hidesCut: hides}
			pods := append(d.scaleUp(1, nil), d.scaleUp(2, nil)...)
			time.Sleep(2 * time.Second)
			d.partition(pods[0])
			time.Sleep(10 * time.Second)
			synctest.Wait()
			if got := d.ownersDecide(pods[0]); got != hides {
				t.Errorf("the minority decides: %v, want %v", got, hides)
			}
			if admitted, _ := d.probe(pods[0], d.freshKeys("closed"), 1); admitted > 0 {
				t.Errorf("the minority admits %d keys that fail closed", admitted)
			}
			keys := d.freshKeys("daily")
			bursts, want := 0, len(keys)
			if hides {
				want *= 2
			}
			for _, p := range append(pods, pods...) {
				admitted, _ := d.probe(p, keys, 10)
				bursts += admitted
			}
			if bursts != want {
				t.Errorf("%d bursts of %d keys are admitted, want %d", bursts, len(keys), want)
			}
			d.partition()
			d.converge(5 * time.Second)
		})
	}
}

package sim

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/middleware"
)

const (
	// untilQuiet is how long a fleet needs to become quiet after its last event.
	untilQuiet = 13 * time.Second
	// untilQuick is how long its leases last after an objection.
	untilQuick = 4300 * ms
)

// quietLife is like life, with limits that let the fleet become quiet.
func quietLife(t *testing.T, name string, scenario func(t *testing.T, d *deployment)) {
	for i := range uint64(max(*fleets, 1)) {
		seed := cmp.Or(*seed, 1) + i
		t.Run(fmt.Sprint(name, ",seed=", seed), func(t *testing.T) {
			visitor := &fleetGroup{policy: "visit", key: "one", perSec: 1, limits: []bucket.Limit{visits}}
			synctest.Test(t, func(t *testing.T) { scenario(t, newDeploymentWith(t, seed, visitor)) })
		})
	}
}

func quietLifeBySize(t *testing.T, scenario func(t *testing.T, d *deployment, n int)) {
	for _, n := range lifeSizes(t) {
		quietLife(t, fmt.Sprint("n=", n), func(t *testing.T, d *deployment) { scenario(t, d, n) })
	}
}

var visits = bucket.Limit{Count: 100, Per: time.Minute, Burst: 100}

func (d *deployment) isQuiet() bool {
	return slices.ContainsFunc(d.ready(), func(m *member) bool { return m.Status().Quiet })
}

// awaitQuiet returns within 10 ms of the first quiet lease.
func (d *deployment) awaitQuiet() {
	d.t.Helper()
	for began := time.Now(); !d.isQuiet(); time.Sleep(10 * ms) {
		if time.Since(began) > 2*untilQuiet {
			d.t.Fatal("the fleet does not become quiet")
		}
	}
}

// launchQuiet is launch, and returns at a random moment of a quiet period.
func (d *deployment) launchQuiet(n int, r release) []*pod {
	d.t.Helper()
	pods := d.launch(n, r)
	d.awaitQuiet()
	time.Sleep(time.Duration(d.dice.Int64N(int64(3 * time.Second))))
	return pods
}

// takeoverTime kills an instance, and returns how long fallbacks decide its keys.
func (d *deployment) takeoverTime(victim, survivor *pod) time.Duration {
	began := time.Now()
	d.kill(victim)
	for time.Sleep(10 * ms); d.get(survivor.name).Ring().Here.Open == 0 || !d.hasAllOwners(); time.Sleep(10 * ms) {
		if time.Since(began) > time.Minute {
			d.t.Fatal("there is no takeover")
		}
	}
	return time.Since(began)
}

func (d *deployment) hasAllOwners() bool {
	open := 0
	for _, m := range d.ready() {
		open += m.Ring().Here.Open
	}
	return open == d.ready()[0].Stats().Partitions
}

func TestQuietTakeover(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLife(t, "first and second crash", func(t *testing.T, d *deployment) {
		pods := d.launchQuiet(5, nil)
		for _, m := range d.living() {
			if m.Status().Capacity.ShortOfCPU {
				t.Errorf("%s is reported as short of CPU", m.name)
			}
		}
		first := d.takeoverTime(pods[0], pods[4])
		time.Sleep(3 * time.Second)
		second := d.takeoverTime(pods[1], pods[4])
		if first < 2*time.Second || first > 3500*ms || second > 500*ms {
			t.Errorf("the takeovers need %v and %v, want at most 3.5 and 0.5 s", first, second)
		}
		d.finishLossless(true)
	})
}

func TestQuietClusterAppliesABlock(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLife(t, "block", func(t *testing.T, d *deployment) {
		d.launchQuiet(3, nil)
		began := time.Now()
		until := began.Add(time.Minute)
		if _, err := d.ready()[0].AddBlock(t.Context(), netip.MustParsePrefix("203.0.113.0/24"), until, false); err != nil {
			t.Fatal(err)
		}
		wantBlocked := func(want bool) {
			for _, m := range d.ready() {
				got, err := m.Check(t.Context(), policy.Request{Policy: "visit", Key: "203.0.113.7"})
				if err != nil || (got.DecidedBy == policy.Blocked) != want {
					t.Errorf("%s after %v: %+v, %v", m.name, time.Since(began), got, err)
				}
			}
		}
		if wantBlocked(true); time.Since(began) > time.Second {
			t.Errorf("the block takes %v", time.Since(began))
		}
		time.Sleep(time.Until(until) - ms)
		if wantBlocked(true); !d.isQuiet() {
			t.Error("a block keeps the fleet from being quiet")
		}
		time.Sleep(ms)
		wantBlocked(false)
		d.finishLossless(true)
	})
}

// TestQuietReplicas crashes an owner 0.1 s after some checks, while its loops rest.
func TestQuietReplicas(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLife(t, "crash", func(t *testing.T, d *deployment) {
		pods := d.launchQuiet(3, nil)
		d.stop.Store(true)
		d.loading.Wait()
		time.Sleep(2*time.Second - time.Duration(time.Now().Nanosecond()) + 50*ms)
		sent := func() (bytes uint64) {
			for _, m := range d.living() {
				bytes += m.Stats().Ownership.SentBytes
			}
			return bytes
		}
		keys, before := d.freshKeys("visit"), sent()
		d.probe(pods[1], keys, 1)
		time.Sleep(time.Second)
		if bytes := sent() - before; bytes > 0 {
			t.Errorf("%d bytes are replicated for buckets that refill before a takeover", bytes)
		}
		d.probe(pods[1], keys, 1)
		if admitted, _ := d.probe(pods[1], keys, 98); admitted != len(keys) {
			t.Fatalf("%d of %d keys admit their burst", admitted, len(keys))
		}
		time.Sleep(110 * ms)
		d.takeoverTime(pods[0], pods[1])
		time.Sleep(100 * ms)
		if admitted, degraded := d.probe(pods[1], keys, 20); admitted+degraded > 0 {
			t.Errorf("%d keys have lost their usage, and fallbacks decide %d", admitted, degraded)
		}
	})
}

func TestQuietGracefulRollout(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLifeBySize(t, func(t *testing.T, d *deployment, n int) {
		old := d.launchAndIdle(n, nil, time.Duration(machine.Few(13, 3600))*time.Second)
		d.awaitQuiet()
		d.mustRoll(old, rollout{surge: (n + 3) / 4, unavailable: n / 4, stop: d.terminate})
		d.awaitQuiet()
		d.terminate(d.running()[1:]...)
		d.finishLossless(false)
		if d.slowestExit > 3*time.Second {
			t.Errorf("Close took %v", d.slowestExit)
		}
	})
}

func TestQuietRolloutWithoutClose(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLifeBySize(t, func(_ *testing.T, d *deployment, n int) {
		d.mustRoll(d.launchQuiet(n, withoutRecovery), rollout{to: withoutRecovery, surge: 1, stop: d.kill})
		d.finishLossless(true)
	})
	quietLifeBySize(t, func(_ *testing.T, d *deployment, n int) {
		old := d.launchQuiet(n, withoutRecovery)
		d.fault(true) // an owner and its replica may be killed together
		d.mustRoll(old, rollout{to: withoutRecovery, surge: (n + 3) / 4, unavailable: n / 4, stop: d.kill})
		d.finish(true)
	})
}

// TestQuietStartWaitsForAVictim starts two instances 0.3 s apart, and kills an old one when the first is ready. If
// the second were ready before the takeover, a rollout would kill the replica too.
func TestQuietStartWaitsForAVictim(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLife(t, "surge=2", func(t *testing.T, d *deployment) {
		old := d.launchQuiet(3, nil)
		await := func(p *pod) {
			for d.get(p.name) == nil {
				time.Sleep(10 * ms)
			}
		}
		first := d.create(nil, 0)
		time.Sleep(300 * ms)
		second := d.create(nil, 0)
		await(first)
		d.kill(old[0])
		await(second)
		d.kill(old[1])
		d.finishLossless(true)
	})
}

// TestQuietKillsLoseNothingWithSpacing stops each instance before its replacement starts.
func TestQuietKillsLoseNothingWithSpacing(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLifeBySize(t, func(_ *testing.T, d *deployment, n int) {
		spacing := 4 * time.Second
		for _, p := range d.launchQuiet(max(n, 3), withoutRecovery) {
			d.kill(p)
			d.create(withoutRecovery, time.Second)
			time.Sleep(spacing)
			spacing = 3 * time.Second
		}
		d.finishLossless(true)
	})
}

// TestQuietFaults injects a fault just as a quiet period begins, and another while its leases run out.
func TestQuietFaults(t *testing.T) {
	machine.Sweep(t)
	rounds := machine.Some(t, 1, 2, 4)
	quietLife(t, "random", func(t *testing.T, d *deployment) {
		d.launch(5, nil)
		for range rounds {
			d.awaitQuiet()
			pods := d.running()
			d.dice.Shuffle(len(pods), func(i, j int) { pods[i], pods[j] = pods[j], pods[i] })
			for _, p := range pods[:2] {
				lasts := time.Duration(300+d.dice.IntN(6000)) * ms
				pause := time.Duration(d.dice.IntN(3500)) * ms
				d.fault(true)
				switch d.dice.IntN(3) {
				case 0:
					d.isolate(lasts, p)
				case 1:
					d.kill(p)
					d.create(nil, pause)
				case 2:
					d.terminate(p)
					d.create(nil, pause)
				}
				time.Sleep(pause)
			}
			d.pending.Wait()
			d.converge(15 * time.Second)
		}
		d.finish(true)
	})
}

func TestQuietEndsAtAnObjection(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	failClosed := func(t *testing.T, m *member) {
		limiter, err := limit.New(limit.Config{Using: m.Node})
		if err != nil {
			t.Fatal(err)
		}
		limiter.Limit("5/s", limit.With(middleware.Options{FailClosed: true}))
	}
	apply := func(text string) func(*testing.T, *deployment) {
		return func(t *testing.T, d *deployment) {
			if _, err := d.living()[0].ApplyForced(context.Background(), "limits.yaml", text); err != nil {
				t.Fatal(err)
			}
		}
	}
	const plain = "version: 1\npolicies:\n  a:\n    key: [user]\n    limits:\n"
	for name, object := range map[string]func(*testing.T, *deployment){
		"FailureTimeout": func(_ *testing.T, d *deployment) {
			d.scaleUp(1, func(c *node.Config) { c.MaxOwners, c.FailureTimeout = 3, 400*ms })
		},
		"a route at a member": func(t *testing.T, d *deployment) { failClosed(t, d.withState("active")) },
		"a route at a guest":  func(t *testing.T, d *deployment) { failClosed(t, d.withState("guest")) },
		"an override": func(t *testing.T, d *deployment) {
			override := policy.KeyLimits{Policy: "daily", Key: "x", Text: `{"limits": [{"name": "l0", "rate": "20/d"}]}`}
			if r := d.living()[0].SetLimits(context.Background(), []policy.KeyLimits{override}); r[0].Err != nil {
				t.Fatal(r[0].Err)
			}
		},
		"on_unreachable":      apply(plain + "      - {rate: 5/s, on_unreachable: deny}\n"),
		"slots":               apply(plain + "      - {in_flight: 5}\n"),
		"a queue":             apply(plain + "      - {rate: 5/s}\n    max_wait: 1s\n"),
		"counters at a guest": func(_ *testing.T, d *deployment) { toAllCells(d.withState("guest"), cellHit) },
		"counters":            func(_ *testing.T, d *deployment) { toAllCells(d.withState("active"), cellHit) },
		"credits":             apply(plain + "      - {credits: 10}\n"),
		"API keys":            apply("api_keys: {}\n" + plain + "      - {rate: 5/s}\n"),
	} {
		quietLife(t, name, func(t *testing.T, d *deployment) {
			d.scaleUp(4, func(c *node.Config) { c.MaxOwners = 3 })
			time.Sleep(5 * time.Second)
			d.awaitQuiet()
			object(t, d)
			time.Sleep(untilQuick + time.Second) // a guest objects with its next poll
			for range 2 * untilQuiet / time.Second {
				if d.isQuiet() {
					t.Fatal("the fleet is quiet")
				}
				time.Sleep(time.Second)
			}
		})
	}
}

func (d *deployment) withState(state string) *member {
	living := d.living()
	return living[slices.IndexFunc(living, func(m *member) bool { return m.Status().State == state })]
}

func TestQuietWithAnUnusedRedisListener(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLife(t, "before and after its use", func(t *testing.T, d *deployment) {
		d.launch(3, nil)
		for _, m := range d.ready() {
			m.AnnounceRedisDoor(m.name + ":6379")
		}
		d.awaitQuiet()
		toAllCells(d.ready()[0], cellHit)
		if time.Sleep(time.Minute); d.isQuiet() {
			t.Error("the fleet is quiet within a minute of a command")
		}
		d.awaitQuiet()
	})
}

func TestQuietNeedsNoDisk(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	quietLife(t, "a disk", func(t *testing.T, d *deployment) {
		pods := d.launchAndIdle(3, func(c *node.Config) { c.Store = new(disk) }, 2*untilQuiet)
		if took := d.takeoverTime(pods[0], pods[1]); took > 500*ms {
			t.Errorf("the takeover needs %v", took)
		}
	})
}

func TestQuietBrokenLink(t *testing.T) {
	machine.SkipRace(t)
	quietLife(t, "silent", func(t *testing.T, d *deployment) {
		pods := d.launchQuiet(3, nil)
		d.fault(false)
		d.network.Cut(pods[0].addr.String(), pods[1].addr.String())
		d.network.Cut(pods[1].addr.String(), pods[0].addr.String())
		for began := time.Now(); time.Since(began) < 2500*ms; time.Sleep(50 * ms) {
			d.probe(pods[0], d.freshKeys("daily")[:10], 1)
		}
		if !d.ownersDecide(pods[0]) {
			t.Error("fallbacks still decide after the time that the manual allows for a detour")
		}
	})
}

package cpuquota

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/ring"
)

const (
	probeInterval = 150 * time.Millisecond
	// saturatedWait is how long requests queue in a saturated instance: 100 of 10 ms each, at 500m.
	saturatedWait = 2 * time.Second
)

func (f *fleet) wantAtMost(percent int, r result) {
	f.t.Helper()
	if 100*r.refused > percent*len(r.latencies) {
		f.t.Errorf("want at most %d %% refused", percent)
	}
}

func (f *fleet) wantNoTakeover() {
	f.t.Helper()
	for _, p := range f.endpoints() {
		if taken := f.report(p).Minted; taken > 0 {
			f.t.Errorf("%s has taken over %d partitions", p.ip, taken)
		}
	}
}

func TestSaturated(t *testing.T) {
	for _, c := range []struct {
		name    string
		setup   setup
		percent int
	}{
		{"three", setup{size: 3, millicores: 500}, 2},
		{"three on Redis", setup{size: 3, millicores: 500, onRedis: true}, 2},
		{"one", setup{size: 1, millicores: 500}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFleet(t, c.setup)
			stop := f.saturate(f.pods...)
			f.wantAtMost(c.percent, f.probe(probeInterval, lasting(10*time.Second)))
			stop()
			if f.onRedis {
				return
			}
			f.wantNoTakeover()
			if !f.report(f.pods[0]).ShortOfCPU {
				t.Error("the instance does not report that it is short of CPU")
			}
		})
	}
}

// TestSaturatedWithGuests depends on gossip, which chooses the owners: a busy node must not be declared dead.
func TestSaturatedWithGuests(t *testing.T) {
	f := newFleet(t, setup{size: 7, guests: 4, millicores: 200})
	var before []report
	for _, p := range f.pods {
		before = append(before, f.report(p))
	}
	stop := f.saturate(f.pods...)
	fewest := f.guests
	f.wantAtMost(2, f.probe(probeInterval, func() {
		for began := time.Now(); time.Since(began) < 30*time.Second; {
			fewest = min(fewest, f.report(f.pods[0]).Guests)
			<-time.After(probeInterval)
		}
	}))
	stop()
	if fewest < f.guests {
		t.Errorf("an instance has counted only %d guests", fewest)
	}
	for i, p := range f.pods {
		if r := f.report(p); r.Minted > before[i].Minted || (r.Open == 0) != (before[i].Open == 0) {
			t.Errorf("%s has changed its role, or taken partitions over: %+v, before %+v", p.ip, r, before[i])
		}
	}
}

func TestOneSlowMember(t *testing.T) {
	f := newFleet(t, setup{size: 3, millicores: 500})
	slow := f.pods[0]
	f.withdraw(slow)
	before := f.report(slow)
	stop := f.saturate(slow)
	f.wantAtMost(2, f.probe(probeInterval, lasting(25*time.Second)))
	stop()
	if r := f.report(slow); r.Open > 0 || r.Received > before.Received {
		t.Errorf("the slow member owns %d partitions, and got %d back", r.Open, r.Received-before.Received)
	}
}

func TestNewInstanceServes(t *testing.T) {
	f := newFleet(t, setup{size: 3, millicores: 500})
	stop := f.saturate(f.pods...)
	f.wantAtMost(2, f.probe(probeInterval, func() {
		<-time.After(3 * time.Second)
		began := time.Now()
		added := f.start()
		added.group.limit(f.millicores)
		f.await("the new instance", func() bool { return f.serveIfReady(added) })
		took := time.Since(began).Round(time.Millisecond)
		t.Logf("ready after %v", took)
		if bound := 12 * saturatedWait; took > bound { // as How it works states
			t.Errorf("want at most %v", bound)
		}
		f.await("its partitions", func() bool { return f.report(added).Open > 0 })
	}))
	stop()
	f.wantNoTakeover()
}

func TestBriefOutage(t *testing.T) {
	const outage, recovery = 1500 * time.Millisecond, 10 * time.Second
	f := newFleet(t, setup{size: 16, millicores: 100})
	r := f.probe(probeInterval, func() {
		f.run("nft", "table ip cut { chain in { type filter hook input priority 0; th dport 7946-7947 drop; }; }")
		<-time.After(outage)
		f.run("nft", "delete table ip cut")
		<-time.After(recovery)
	})
	if r.refused == 0 {
		t.Error("the network was not cut")
	}
	f.wantAtMost(0, f.probe(probeInterval, lasting(3*time.Second)))
}

// TestRollout follows the default strategy of a Deployment: a quarter more, and a quarter unavailable.
func TestRollout(t *testing.T) {
	const size, quarter, preStop = 12, 3, 5 * time.Second
	f := newFleet(t, setup{size: size, millicores: 750, shared: true})
	old := f.endpoints()
	var starting []*pod
	began := time.Now()
	step := func() (done bool) {
		starting = slices.DeleteFunc(starting, f.serveIfReady)
		for len(f.pods) < 2*size && len(f.endpoints())+len(starting) < size+quarter {
			starting = append(starting, f.start())
		}
		for len(old) > 0 && len(f.endpoints()) > size-quarter {
			p := old[0]
			old = old[1:]
			f.withdraw(p)
			time.AfterFunc(preStop, func() { p.Process.Signal(syscall.SIGTERM) })
		}
		isRunning := func(p *pod) bool { return !p.ended.Load() }
		return len(starting) == 0 && !slices.ContainsFunc(f.pods[:size], isRunning)
	}
	f.wantAtMost(2, f.probe(3*probeInterval, func() { f.await("the rollout", step) }))
	t.Logf("it took %v", time.Since(began).Round(time.Second))
}

// TestCrash checks that the keys of a killed instance are refused no longer than the guarantees state.
func TestCrash(t *testing.T) {
	for _, load := range []string{"idle", "saturated"} {
		t.Run(load, func(t *testing.T) {
			f := newFleet(t, setup{size: 3, millicores: 500})
			interval := 10 * time.Millisecond
			bound := 500 * time.Millisecond // the lease of 0.4 s, and the election of heirs
			if load == "saturated" {
				interval = probeInterval
				bound = 16*time.Second + 5*saturatedWait // the longest lease, and a few round trips
				defer f.saturate(f.pods...)()
			}
			<-time.After(5 * time.Second)
			f.withdraw(f.pods[0])
			f.pods[0].Process.Kill()
			r := f.probe(interval, func() {
				f.await("the takeover", func() bool {
					return f.report(f.pods[1]).Open+f.report(f.pods[2]).Open == ring.DefaultPartitions
				})
			})
			if r.lastRefusal > bound {
				t.Errorf("want no refusal after %v", bound)
			}
			f.wantAtMost(2, f.probe(interval, lasting(2*time.Second)))
		})
	}
}

package protect_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func within[N int64 | float64](t *testing.T, what string, got, least, most N) {
	t.Helper()
	t.Logf("%s: %.4g", what, float64(got))
	if !(got >= least && got <= most) {
		t.Errorf("%s is %v, want %v to %v", what, got, least, most)
	}
}

// minute runs for a minute, or ten with a slow backend, and leaves out the first twelfth.
func minute(k kind, phases []phase) counts {
	scale := 1.0
	if k.mean > 1 {
		scale = 10
	}
	phases = slices.Clone(phases)
	for i := range phases {
		phases[i].from *= scale
	}
	s := simulate(k, phases...)
	s.until(5 * scale)
	return s.until(60 * scale)
}

func TestNineBackends(t *testing.T) {
	backends := kinds
	if !machine.Full() {
		backends = []kind{sharing}
	}
	for _, c := range []struct {
		name             string
		phases           []phase
		useful, bestLoss float64
	}{
		{"normal", []phase{{load: 0.7}}, 0.99, 0.001},
		{"1.2 times", []phase{{load: 1.2}}, 0.9, 0.01},
		{"3 times", []phase{{load: 3}}, 0.9, 0.01},
		{"capacity drops", []phase{{load: 0.8}, {from: 15, load: 0.8, slower: 3.3}, {from: 35, load: 0.8}}, 0.9, 0.1},
		{"outage", []phase{{load: 0.8}, {from: 15, load: 0.8, hang: 1}, {from: 35, load: 0.8}}, 0.9, 0.4},
		{"30% hang", []phase{{load: 0.5}, {from: 15, load: 0.5, hang: 0.3}}, 0.94, 0.05},
		{"60% fail", []phase{{load: 0.7}, {from: 15, load: 0.7, fail: 0.6}}, 0.9, 0.25},
		{"slower but idle", []phase{{load: 0.2}, {from: 15, load: 0.2, slower: 3.3}}, 0.8, 0.05},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != "3 times" {
				machine.Heavy(t)
			}
			sum, worst, loss := 0.0, 1.0, 0.0
			for _, k := range backends {
				got := minute(k, c.phases)
				if got.useful() < c.useful || got.bestLoss() > c.bestLoss {
					t.Errorf("%s: useful work %.3f, want %v; the best tier loses %.3f, want %v", k.name, got.useful(), c.useful, got.bestLoss(), c.bestLoss)
				}
				sum, worst, loss = sum+min(1, got.useful()), min(worst, got.useful()), max(loss, got.bestLoss())
			}
			t.Logf("useful work: mean %.2f, worst %.2f; worst loss of the best tier %.1f%%", sum/float64(len(backends)), worst, 100*loss)
		})
	}
}

// The first flaw of gradient2: sustained overload becomes the baseline, and the limit climbs.
func TestLimitDoesNotDriftUnderLastingOverload(t *testing.T) {
	machine.Heavy(t)
	for _, k := range []kind{web, sharing, small} {
		s := simulate(k, phase{load: 0.5}, phase{from: 10, load: 1.2})
		s.until(540)
		got := s.until(600)
		within(t, k.name+": useful work", got.useful(), 0.92, 1.05)
		within(t, k.name+": highest limit", got.highest, int64(k.workers), int64(5*k.workers))
	}
}

// The second fault of gradient2: equal times look healthy, even if they are timeouts.
func TestAllCallsTimeOutAlike(t *testing.T) {
	machine.Heavy(t)
	s := simulate(web, phase{load: 0.8}, phase{from: 10, load: 0.8, hang: 1}, phase{from: 310, load: 0.8})
	s.until(20)
	within(t, "calls in 290 s", s.until(310).sent, 289, 291)
	s.until(312)
	within(t, "useful work after 2 s", s.until(315).useful(), 0.95, 1.25)
}

func TestMuchSlowerBackendGetsItsLimitBack(t *testing.T) {
	s := simulate(web, phase{load: 0.05}, phase{from: 30, load: 0.05, slower: 6})
	s.until(60)
	got := s.until(90)
	within(t, "share refused", got.refused/got.asked, 0, 0.01)
}

// Without a queue, fewer workers can pass for slower ones: see the weak spots in DESIGN.md.
func TestLossOfWorkers(t *testing.T) {
	machine.Heavy(t)
	for k, least := range map[kind]float64{web: 0.9, sharing: 0.65} {
		s := simulate(k, phase{load: 0.7})
		s.until(10)
		s.backend.workers, s.phase.load = 8, 2.8
		s.until(20)
		within(t, k.name+": useful work", s.until(60).useful(), least, 1.1)
	}
}

func TestChangeOfOwnerUnderOverload(t *testing.T) {
	machine.Heavy(t)
	for _, k := range []kind{web, sharing} {
		s := simulate(k, phase{load: 0.7}, phase{from: 3, load: 3})
		s.until(8)
		s.changeOwner(s.controller.Learned())
		got := s.until(14)
		within(t, k.name+": useful work", got.useful(), 0.9, 1.1)
		within(t, k.name+": loss of the best tier", got.bestLoss(), 0, 0.01)
	}
}

func TestJitterDoesNotThrottleAFastBackend(t *testing.T) {
	s := simulate(kind{"cache", 4, 0.0003, 0.5, 0, 2000, 1}, phase{load: 0.3})
	s.until(2)
	s.delay = func() float64 {
		pause := max(0, 0.02-math.Mod(s.now, 0.25))
		if int(s.now)%2 == 0 {
			return pause
		}
		return pause + 0.001 + 0.002*s.random.ExpFloat64()
	}
	within(t, "refused", s.until(10).refused, 0, 0)
}

func TestColdStartOfASlowBackend(t *testing.T) {
	for _, mean := range []float64{4, 30} {
		s := simulate(kind{"language model", 800, mean, 0.7, 0.05, 2000, 15 * mean}, phase{load: 0.7})
		s.maxWait = 0.1
		within(t, fmt.Sprintf("refused with calls of %v s", mean), s.until(20*mean).refused, 0, 0)
	}
}

func TestShadowMode(t *testing.T) {
	s := simulate(web, phase{load: 0.7}, phase{from: 10, load: 1.5}, phase{from: 11, load: 0.2}, phase{from: 30, load: 0.12, slower: 6})
	s.shadow = true
	heldBack := func(from, to float64) float64 {
		s.until(from)
		got := s.until(to)
		return got.heldBack / got.sent
	}
	within(t, "held back at normal load", heldBack(1, 10), 0, 0.01)
	within(t, "held back under overload", heldBack(10.7, 11.5), 0.5, 1)
	within(t, "lowest limit", s.lowest, 16, 200)
	within(t, "held back afterwards", heldBack(20, 30), 0, 0.01)
	within(t, "held back by a slower but idle backend", heldBack(120, 150), 0, 0.05)
}

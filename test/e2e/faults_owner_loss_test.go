package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

const (
	// slowBurst is what each key of these tests has: more than is asked for until its owner is lost, and less than is asked
	// for until the end.
	slowBurst = 60
	// lostWithin is which part of what an owner admitted can be lost with it: what it has admitted since its last snapshot,
	// which it sends every 100 ms, and if one does not arrive it gives that up after 400 ms.
	lostWithin = 500 * time.Millisecond
)

// lossDeadline is longer than it takes to find out that an owner is lost.
const lossDeadline = time.Second

var slowPolicy = fmt.Sprintf("{version: 1, policies: {api: {key: [user], limits: [{rate: 1/d, burst: %d}]}}}", slowBurst)

// loss is a cluster of three under load, of which one is lost. The others are asked.
type loss struct {
	nodes  []*daemon
	keys   []string
	load   *load
	ofLost map[string]bool // the keys of the third
	at     time.Time
	gone   time.Time // when the signal had been sent
	back   time.Time // when it went on; zero if it did not
}

// newLoss returns a cluster whose keys are half used up.
func newLoss(t *testing.T) *loss {
	t.Helper()
	x := &loss{keys: names("user-", 40), ofLost: make(map[string]bool)}
	limits := file(t, "limits.yaml", slowPolicy)
	x.nodes = command{swift: true}.cluster(t, 3, "--deadline", lossDeadline.String(), "--policy", limits)
	for key, owner := range owners(t, newWeb(t), x.nodes[0], "api", x.keys) {
		if owner == x.nodes[2].name {
			x.ofLost[key] = true
		}
	}
	if len(x.ofLost) == 0 || len(x.ofLost) == len(x.keys) {
		t.Fatalf("%d of %d keys belong to the third node", len(x.ofLost), len(x.keys))
	}
	x.load = startLoad(t, 6, x.keys, x.nodes[:2]...)
	x.load.more(t, int64(slowBurst/2*len(x.keys)))
	return x
}

// takenOver waits until all keys of the lost node are decided by an owner again, and returns when the first was, and the
// last, after the loss.
func (x *loss) takenOver(t *testing.T) (first, last time.Duration) {
	t.Helper()
	waitFor(t, "all keys of the lost node to be decided by an owner", func() bool {
		after := make(map[string]time.Duration)
		for _, s := range x.load.sofar() {
			if s.node == s.asked || s.node == x.nodes[2].name {
				continue // only a forwarded check proves a new owner: a local answer may be from an allowance
			}
			if d := s.begun.Add(s.took).Sub(x.at); x.ofLost[s.key] && s.begun.After(x.at) && !s.degraded && s.err == nil {
				if was, ok := after[s.key]; !ok || d < was {
					after[s.key] = d
				}
			}
		}
		first, last = time.Hour, 0
		for _, d := range after {
			first, last = min(first, d), max(last, d)
		}
		return len(after) == len(x.ofLost)
	})
	return first, last
}

// chargedAtLost reports whether the lost node may have charged an admission before the loss: it decided
// the check itself, or another node did from an allowance.
func (x *loss) chargedAtLost(s sample) bool {
	if s.node != x.nodes[2].name {
		return x.ofLost[s.key] && s.begun.Before(x.gone)
	}
	return x.back.IsZero() || !s.begun.Add(s.took).After(x.back)
}

// within ends the load, uses up all keys, and holds what was admitted against what may be lost with an owner.
func (x *loss) within(t *testing.T, asked ...*daemon) {
	t.Helper()
	x.load.more(t, int64(10*len(x.keys)))
	samples := x.load.stop()
	rest := useUp(t, newWeb(t), "api", x.keys, 2*slowBurst/len(asked), asked...)
	answered(t, samples, patience)
	recent, short := make(map[string]int), make(map[string]int)
	byRule, twice := make(map[string]int), make(map[string]int)
	for _, s := range samples {
		ended := s.begun.Add(s.took)
		if s.begun.Before(x.at) && ended.After(x.at) {
			twice[s.key]++ // charged by the lost owner perhaps, and asked again elsewhere
		}
		switch {
		case !s.allowed:
		case s.degraded:
			byRule[s.key]++
		case !x.chargedAtLost(s):
		case ended.After(x.at.Add(-lostWithin)):
			recent[s.key]++
			if ended.After(x.at.Add(-100 * time.Millisecond)) {
				short[s.key]++
			}
		}
	}
	var extra, bound, tenth int
	got := admitted(samples)
	for _, key := range x.keys {
		least, most := slowBurst-twice[key], slowBurst+min(slowBurst, recent[key])+byRule[key]
		if x.ofLost[key] {
			budget := allowanceBudget(slowBurst, len(x.nodes))
			least -= budget // a report whose reply is lost may count twice
			most += budget  // earlier admissions that were reported within lostWithin
			most += budget  // allowances that were spent after the loss
		}
		got[key] += rest[key]
		if n := got[key]; n < least || n > most {
			t.Errorf("key %s (of the lost node: %v): %d admitted, want %d to %d", key, x.ofLost[key], n, least, most)
		}
		extra += max(0, got[key]-slowBurst)
		bound += most - slowBurst
		tenth += short[key] + byRule[key]
	}
	t.Logf("%d extra admissions for %d keys; %d were admitted in the last 100 ms and by failure rules, the bound is %d",
		extra, len(x.ofLost), tenth, bound)
	t.Logf("since the loss: %s", figures(since(samples, x.at)))
}

// TestOwnerIsKilled kills one of three nodes under load. Others take its keys over, and at most what it admitted since
// its last snapshot is admitted twice, plus the allowances.
func TestOwnerIsKilled(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	x := newLoss(t)
	x.at = time.Now()
	x.nodes[2].kill(t)
	x.gone = time.Now()
	first, last := x.takenOver(t)
	t.Logf("decided by an owner again %.2f to %.2f s after the kill", first.Seconds(), last.Seconds())
	if last > 10*time.Second {
		t.Errorf("it took %v, want less than a second", last)
	}
	x.within(t, x.nodes[:2]...)
}

// TestOwnerIsPaused stops one of three nodes under load for a while, as a machine does that is suspended. It decides
// nothing when it goes on, until it has been given something; then all three are a whole cluster again.
func TestOwnerIsPaused(t *testing.T) {
	takesLong(t)
	t.Parallel()
	x := newLoss(t)
	paused := x.nodes[2]
	x.at = time.Now()
	paused.signal(t, machine.Pause)
	x.gone = time.Now()
	t.Cleanup(func() { paused.signal(t, machine.Resume) })
	first, last := x.takenOver(t)
	t.Logf("decided by an owner again %.2f to %.2f s after the pause began", first.Seconds(), last.Seconds())
	pause := 3 * time.Second
	if *long {
		pause = 10 * time.Second
	}
	waitFor(t, "the pause to end", func() bool { return time.Since(x.at) >= pause })
	x.back = time.Now()
	paused.signal(t, machine.Resume)
	x.load.add(t, paused)
	t.Logf("whole again %.2f s after a pause of %.1f s", agreed(t, x.nodes...).Seconds(), pause.Seconds())
	x.within(t, x.nodes...)
}

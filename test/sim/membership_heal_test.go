package sim

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

const healAfter = 5 * time.Second

// healingFleet returns whole nodes that go on without a majority after healAfter.
func healingFleet(t *testing.T, seed uint64, nodes int, groups []*fleetGroup) *fleet {
	f := newFleet(t, seed, groups, func(c *node.Config) { c.Heal = healAfter })
	for i := range nodes {
		f.start(name(i))
	}
	f.settle()
	return f
}

// secondSide allows what one more side of a cut may admit in some time. Of limits that deny in a cut that is nothing.
func (f *fleet) secondSide(lasts time.Duration) {
	for _, g := range f.groups {
		g.mu.Lock()
		for i, l := range g.limits {
			if g.unreachable != policy.UnreachableDeny {
				g.faulted[i] += l.Burst + l.Count*int64(lasts)/int64(l.Per)
			}
		}
		g.mu.Unlock()
	}
}

// TestLongPartition partitions nodes under load until both sides continue on their own. They must become one
// cluster again, within the guarantees.
func TestLongPartition(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			f := healingFleet(t, seed, 3+int(seed%3), fleetGroups())
			f.load()
			f.newLimits(rand.New(rand.NewPCG(seed, 13)))
			time.Sleep(time.Second)
			f.fault(true)
			mend, cut := f.cut(name(0), name(2)), time.Now()
			time.Sleep(healAfter + 8*time.Second) // the disks of the other side are waited for as well
			for _, m := range f.living() {
				if s := m.Stats().Ownership; s.Authority == 0 {
					t.Errorf("seed %d: %s has not gone on: %s", seed, m.name, m.Status().Waits)
				}
			}
			mend()
			took := f.settle()
			f.secondSide(time.Since(cut) - healAfter)
			time.Sleep(time.Second)
			f.stop.Store(true)
			f.loading.Wait()
			time.Sleep(5 * time.Second)
			f.report("a long cut, whole again after " + took.String())
			f.judge(true)
			f.judgeStored()
			for _, m := range f.living() {
				if waits := m.Status().Waits; waits != "" {
					t.Errorf("seed %d: %s %s", seed, m.name, waits)
				}
			}
		})
	}
}

// TestMinorityOutgrowsMajority isolates a node, which recovers alone and is joined by more nodes than the
// majority has. For a limit that fails closed, they must admit nothing through any entry point. When the sides
// reconnect, the majority's usage must be preserved.
func TestMinorityOutgrowsMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &fleetGroup{policy: "closed", key: "one", unreachable: policy.UnreachableDeny, limits: []bucket.Limit{{Count: 1, Per: time.Minute, Burst: 1000}}}
		f, ctx := healingFleet(t, 1, 3, []*fleetGroup{g}), t.Context()
		held, err := f.get(name(0)).Reserve(ctx, policy.ReserveRequest{Request: g.request(), Life: time.Hour})
		if err != nil || !held.Allowed {
			t.Fatal(held, err)
		}
		minority := []string{name(0), name(3), name(4), name(5)}
		across := func(do func(from, to string)) {
			for _, a := range minority {
				for _, b := range []string{name(1), name(2)} {
					do(a, b)
					do(b, a)
				}
			}
		}
		across(f.network.Cut)
		time.Sleep(healAfter + 10*time.Second)
		for _, id := range minority[1:] {
			f.start(id)
		}
		time.Sleep(5 * time.Second)
		for _, id := range minority {
			m := f.get(id)
			if s := m.Stats(); s.Members != len(minority) || !s.Ownership.Closed {
				t.Fatalf("%s has %d members, and %q", id, s.Members, m.Status().Waits)
			}
			checked, _ := m.Check(ctx, g.request())
			reserved, _ := m.Reserve(ctx, policy.ReserveRequest{Request: g.request()})
			begun, _ := m.Begin(ctx, held.ID)
			two := []policy.Request{g.request(), g.request()}
			for way, d := range map[string]policy.Decision{
				"Check": checked, "Reserve": reserved.Decision, "Begin": begun.Decision,
				"CheckBatch": m.CheckBatch(ctx, two)[0].Decision, "CheckTogether": m.CheckTogether(ctx, two)[0].Decision,
			} {
				if d.Allowed || !d.Degraded {
					t.Errorf("%s at %s: %+v", way, id, d)
				}
			}
		}
		most := g.request()
		most.Cost = 900
		if d, err := f.get(name(1)).Check(ctx, most); err != nil || !d.Allowed {
			t.Fatalf("the majority: %+v, %v", d, err)
		}
		across(f.network.Heal)
		f.settle()
		time.Sleep(5 * time.Second)
		for _, m := range f.living() {
			if d, err := m.Check(ctx, most); err != nil || d.Allowed || d.Degraded {
				t.Errorf("%s after the sides have met: %+v, %v", m.name, d, err)
			}
		}
	})
}

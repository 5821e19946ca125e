package sim

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestReservationsAcrossSides: each step of a reservation reaches a random node, before, during or after a network
// partition in which both sides decide. Each has a key of its own, which must end as one central bucket would.
func TestReservationsAcrossSides(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for name, sides := range map[string][][]string{
		"one minority":   {{"n4", "n5"}},
		"two minorities": {{"n4"}, {"n5"}},
		"no quorum":      {{"n2", "n3"}, {"n4", "n5"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newQuotasAt(t, 1, fiveNodes, func(c *node.Config) { c.Heal = quotaHeal })
				var requests sync.WaitGroup
				for i := range uint64(1500) {
					requests.Go(func() { l.reserveAcrossSides(i) })
				}
				time.Sleep(10 * time.Second)
				var heals []func()
				for _, side := range sides {
					heals = append(heals, l.cut(side...))
				}
				time.Sleep(2 * quotaHeal)
				for _, heal := range heals {
					heal()
				}
				requests.Wait()
			})
		})
	}
}

func (l *lives) reserveAcrossSides(seed uint64) {
	const earlier = 300 // so that a double refund shows
	ctx := l.t.Context()
	random := rand.New(rand.NewPCG(seed, 0))
	start := time.Now()
	var steps []string
	next := func(step string, within time.Duration) *member {
		time.Sleep(time.Duration(random.Int64N(int64(within))))
		name := fiveNodes[random.IntN(len(fiveNodes))]
		steps = append(steps, fmt.Sprintf("%s at %s after %v", step, name, time.Since(start).Round(ms)))
		return l.get(name)
	}
	must := func(_ any, err error) {
		if err != nil {
			l.t.Errorf("%q: %v", steps, err)
		}
	}
	req := policy.ReserveRequest{Life: time.Hour, Known: map[string]int64{"tokens": 100}}
	req.Policy = "llm"
	req.Key = fmt.Sprint("r", seed)
	r, err := l.get("n1").Reserve(ctx, req)
	must(r, err)
	must(l.get("n1").Settle(ctx, r.ID, map[string]int64{"tokens": earlier}))

	req.Begin = random.IntN(2) == 0
	r, err = next("reserve", 50*time.Second).Reserve(ctx, req)
	must(r, err)
	if !req.Begin {
		must(next("begin", 10*time.Second).Begin(ctx, r.ID))
	}
	want := int64(100)
	used := []int64{4, 150}[random.IntN(2)]
	for range random.IntN(3) {
		want = used
		must(next("settle", 25*time.Second).Settle(ctx, r.ID, map[string]int64{"tokens": used}))
	}
	time.Sleep(time.Until(start.Add(2 * time.Minute)))
	d := l.ask("n1", "llm", req.Key, 0)
	if got := d.Limit - d.Remaining - earlier; got != want {
		l.t.Errorf("%s has used %d, want %d: %q", req.Key, got, want, steps)
	}
}

package sim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestReplaysCountOnce cuts nodes with disks off for just long enough that they are replaced. Their usage then
// reaches the new owners in three ways: from disks, from their memory, and by replays.
func TestReplaysCountOnce(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	faults := map[string]func(*lives){
		"all links": func(l *lives) {
			defer l.cut("n1")()
			defer l.cut("n2")()
			time.Sleep(2 * time.Second)
		},
		"one node, repeatedly": func(l *lives) {
			for range 3 {
				time.AfterFunc(800*ms, l.cut("n2"))
				time.Sleep(800*ms + time.Duration(l.random.IntN(1200))*ms)
			}
		},
	}
	for name, inject := range faults {
		for seed := range fleetSeeds(t) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { playReplays(t, seed, inject) })
			})
		}
	}
}

func playReplays(t *testing.T, seed uint64, inject func(*lives)) {
	set, err := policy.Parse("limits", []byte("{version: 1, units: [tokens], policies: {p: {key: [k], limits: {tokens: {credits: 1000000000}}}}}"))
	if err != nil {
		t.Fatal(err)
	}
	l := &lives{disks: map[string]*groupDisk{}}
	l.fleet = newFleet(t, seed, nil, func(c *node.Config) {
		c.Policies, c.PolicySource, c.Expect, c.Groups = set, node.Source{}, l.expect, l.disks[c.Name]
		c.Deadline = 100 * ms
		c.Ring.Partitions = 13
	})
	l.begin("n1", "n2", "n3")
	time.Sleep(2 * time.Second)
	used := make([]int64, 24)
	for key := range used {
		r := rand.New(rand.NewPCG(seed, uint64(key)))
		retry := func(do func(*member) bool) {
			for try := 0; try < 100 && !do(l.living()[r.IntN(3)]); try++ {
				time.Sleep(200 * ms)
			}
			time.Sleep(time.Duration(r.IntN(200)) * ms)
		}
		l.loading.Go(func() {
			for ; !l.stop.Load(); used[key]++ {
				one := map[string]int64{"tokens": 1}
				req := policy.Request{Policy: "p", Key: fmt.Sprint(key), Costs: one, ID: fmt.Sprint(used[key])}
				if key%2 == 0 {
					retry(func(m *member) bool {
						d, _ := m.Check(t.Context(), req)
						return d.Allowed
					})
					continue
				}
				req.Costs = map[string]int64{"tokens": 1000}
				var id string
				retry(func(m *member) bool {
					res, _ := m.Reserve(t.Context(), policy.ReserveRequest{Request: req, Begin: true})
					id = res.ID
					return res.Allowed
				})
				retry(func(m *member) bool {
					_, err := m.Settle(t.Context(), id, one)
					return err == nil
				})
			}
		})
	}
	time.Sleep(3 * time.Second)
	inject(l)
	time.Sleep(4 * time.Second)
	l.stop.Store(true)
	l.loading.Wait()
	time.Sleep(5 * time.Second)
	wrong := make(map[int]int64)
	for key, want := range used {
		if d := l.ask("n1", "p", fmt.Sprint(key), 0); d.Limit-d.Remaining != want {
			wrong[key] = d.Limit - d.Remaining - want
		}
	}
	if len(wrong) > 0 {
		t.Errorf("charged too much, by key: %v", wrong)
	}
}

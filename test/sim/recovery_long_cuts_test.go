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

// TestRepeatedCutsKeepUsage cuts two of five nodes off again and again, sometimes for longer than Heal. Both
// sides admit throughout, and all of it is counted in the end.
func TestRepeatedCutsKeepUsage(t *testing.T) {
	machine.Heavy(t)
	set, err := policy.Parse("limits.yaml", []byte(`version: 1
policies:
  open: {key: [k], consistency: direct, limits: [{quota: 1M/month}]}
  closed: {key: [k], limits: [{quota: 1M/month}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	const heal = 10 * time.Second
	for seed := range uint64(machine.Seeds(1, 1, 10)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newQuotasAt(t, seed, fiveNodes, func(c *node.Config) {
					c.Heal = heal
					c.Policies = set
				})
				l.get("n1").SetAPIKeys(t.Context(), []policy.APIKey{{Hash: policy.HashKey("sk-1"), User: "ann"}})
				r := rand.New(rand.NewPCG(seed, 1))
				used := int64(100)
				for round := 0; round < 6 && !t.Failed(); round++ {
					order := r.Perm(5)
					minority := []string{fiveNodes[order[0]], fiveNodes[order[1]]}
					seconds := []int{4, 14, 14}[r.IntN(3)]
					t.Logf("at %s, %v are cut off for %d s", time.Now().Format("04:05"), minority, seconds)
					reconnect := l.cut(minority...)
					for range seconds / 2 {
						time.Sleep(2 * time.Second)
						l.askAll(minority[0], "open", 1)
						l.askAll(fiveNodes[order[2]], "open", 100)
						used += 101
					}
					reconnect()
					time.Sleep(8 * time.Second)
					l.wantUsed("n1", "open", used)
				}
			})
		})
	}
}

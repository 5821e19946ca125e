package model

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// topUp adds credits to a user's key of the first policy.
type topUp struct {
	Via      int
	User, ID string
	Amount   int64
}

func (s topUp) run(r *runner) {
	k := r.overrideKey(s.User)
	got, err := r.product.via(s.Via).limiter.(*node.Node).AddCredits(r.ctx,
		policy.TopUp{Policy: k.Policy, Key: k.Key, ID: s.ID, Amount: fmt.Sprint(s.Amount)})
	want, balance := r.model.TopUp(k.Policy, k.Key, s.ID, s.Amount)
	if want.Repeated && want.Invalid && errors.Is(err, policy.ErrTopUpConflict) {
		return
	}
	if r.compareError(err, want) && (got.Repeated != want.Repeated || got.Balance != fmt.Sprint(balance)) {
		r.fail(fmt.Errorf("got %+v, want %+v and a balance of %d", got, want, balance))
	}
}

func prepaid(name string, credits int64) Limit {
	return Limit{Name: name, Unit: Tokens, Prepaid: true, Credits: credits}
}

// creditSequences mixes top-ups, and the changes that must preserve them, with the usual requests.
func creditSequences(t target) *rapid.Generator[sequence] {
	return rapid.Custom(func(rt *rapid.T) sequence {
		g := &generator{t: rt, target: t, on: featureSet{}.with(
			looks, batches, refundIDs, requestIDs, extensions, resets, reports, passingTime, exports)}
		g.on[joins], g.on[leaves] = t == onCluster, t == onCluster
		c := userPolicy(prepaid("a", pick[int64](g, 0, 50)), requestQuota("b", 50))
		if g.chance(50) {
			c = withOrg(c, tokenQuota("c", 500))
		}
		g.history = history{c, c}
		seq, requests := on(t, c), g.operations()
		for range 60 {
			var s step
			switch n := g.intn(10); {
			case n < 2:
				s = topUp{g.via(), g.user(), fmt.Sprint(g.intn(12)), pick[int64](g, 40, 40, 40, 200, -40)}
			case n < 3:
				s = pick[step](g, storeQuota("b", 70), override{User: "ann"}, rollback{},
					temporaryOverride{storeQuota("b", 90), time.Second}, setLimit{Limit: prepaid("a", 20)},
					renameLimit{Name: "a", To: "z"})
			default:
				s = pick(g, requests...)()
			}
			if s != nil {
				seq.Steps = append(seq.Steps, s)
			}
		}
		return seq
	})
}

func TestRandomCredits(t *testing.T) {
	for target, count := range map[target]int{onNode: 8, onCluster: 2} {
		for seed := range max(machine.Trim(1, count), *explore) {
			t.Run(fmt.Sprint(target, "/", seed), func(t *testing.T) { replay(t, creditSequences(target).Example(seed)) })
		}
	}
}

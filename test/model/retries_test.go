package model

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// erase erases a user's key of the first policy.
type erase struct {
	Via  int
	User string
}

func (s erase) run(r *runner) {
	k := r.overrideKey(s.User)
	_, err := r.product.via(s.Via).limiter.(*node.Node).ForgetKey(r.ctx,
		node.KeyToForget{Policy: k.Policy, Parts: []string{k.Key}})
	r.fail(err)
	r.model.Erase(k.Policy, k.Key)
}

// jobSteps returns the steps of a job that fails at random and is retried under its ID. Any call may be sent twice.
func jobSteps(random *rand.Rand, label int) (steps []step) {
	for {
		for range 1 + random.IntN(2) {
			steps = append(steps, check{Label: label, Via: random.IntN(3), User: "ann", Tokens: 10, ID: fmt.Sprint("job", label)})
		}
		if random.IntN(3) == 0 {
			return steps
		}
		for range 1 + random.IntN(2) {
			steps = append(steps, refund{Of: label, Via: random.IntN(3), WithID: true})
		}
	}
}

func TestRetriedJobs(t *testing.T) {
	for _, target := range []target{onSingle, onNode, onCluster, onMemory, onRedis} {
		for name, config := range map[string]Config{
			"one key":       userPolicy(tokenQuota("a", 50)),
			"two keys":      withOrg(userPolicy(tokenQuota("a", 100)), tokenQuota("a", 50)),
			"charged after": with(userPolicy(tokenQuota("a", 50)), chargedAfter),
		} {
			t.Run(string(target)+"/"+name, func(t *testing.T) {
				seq := on(target, with(config, func(p *Policy) { p.Billed = target != onSingle }))
				random := rand.New(rand.NewPCG(1, 1))
				for job := range 7 {
					seq.Steps = append(seq.Steps, jobSteps(random, job+1)...)
				}
				replay(t, seq)
			})
		}
	}
}

func TestRetryAfterAChange(t *testing.T) {
	machine.Sweep(t)
	undo := refund{Of: 1, WithID: true}
	for name, change := range map[string]step{
		"join": join{}, "restart": restart{}, "restart of all": restartAll{}, "override": storeQuota("a", 70),
	} {
		t.Run(name, func(t *testing.T) {
			replay(t, on(onCluster, with(userPolicy(tokenQuota("a", 100)), func(p *Policy) { p.Billed = true }),
				restart{}, tokens(20), checkWithID, undo, change, undo, checkWithID, change, checkWithID, undo, checkWithID))
		})
	}
}

func TestBanDeniesARetryButNoRepetition(t *testing.T) {
	undo := refund{Of: 1, WithID: true}
	for _, target := range []target{onSingle, onCluster} {
		replay(t, on(target, with(userPolicy(tokenQuota("a", 100)), func(p *Policy) { p.BlockFor = time.Hour }),
			checkWithID, undo, checkWithID, tokens(99), pass{2 * time.Second}, checkWithID, undo, checkWithID))
	}
}

func TestRetriesAndErasures(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(max(2, *explore)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 2))
			seq := on(onCluster, with(userPolicy(prepaid("a", 10)), func(p *Policy) { p.Billed = true }))
			for job := range 6 {
				changes := []step{erase{job, "ann"}, erase{job, "ann"}, restartAll{}, restart{}}
				seq.Steps = append(seq.Steps, topUp{job, "ann", fmt.Sprint(job), 5})
				seq.Steps = append(seq.Steps, jobSteps(random, job+1)...)
				seq.Steps = append(seq.Steps, changes[random.IntN(len(changes))], pass{2 * time.Second})
			}
			replay(t, seq)
		})
	}
}

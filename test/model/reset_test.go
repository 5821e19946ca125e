package model

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// reset clears the usage of a user's key. Limit counts from 1 among the policy's limits; 0 is all.
type reset struct {
	Via, Policy  int
	User, Scheme string
	Limit        int
}

func (g *generator) reset() step {
	c := g.call()
	return reset{Via: c.Via, Policy: c.Policy, User: c.User, Scheme: c.Scheme, Limit: pick(g, 0, 0, 1, 2)}
}

func (s reset) run(r *runner) {
	pass{time.Millisecond}.run(r) // a refund tells by the time whether its check came before the reset
	req := r.request(call{Policy: s.Policy, User: s.User, Scheme: s.Scheme})
	asked := policy.ResetRequest{Policy: req.Policy, Attributes: productRequest(req).Attributes}
	_, valid := r.model.identify(req)
	if limits := r.history.current.policy(s.Policy).Limits; s.Limit > 0 {
		l := limits[(s.Limit-1)%len(limits)]
		asked.Name, valid = l.Name, valid && l.InFlight == 0 && !l.Prepaid
	}
	got, err := r.product.via(s.Via).Reset(r.ctx, asked)
	if !valid {
		if !errors.Is(err, policy.ErrInvalid) {
			r.fail(fmt.Errorf("got %v, want an invalid request", err))
		}
		return
	}
	r.fail(err)
	// Leased tokens count as usage until they are returned.
	if want := r.model.Reset(req, asked.Name); got.Cleared != want && !r.seq.Leased {
		r.fail(fmt.Errorf("cleared is %v, want %v", got.Cleared, want))
	}
}

// What was charged before a reset is not refunded from later usage, and an excess is still charged.
func TestResetCreatesNoQuota(t *testing.T) {
	for _, target := range []target{onSingle, onCluster, onMemory, onRedis} {
		t.Run(string(target), func(t *testing.T) {
			replay(t, sequence{
				Target: target,
				Config: Config{Policies: []Policy{{Name: "api", Key: "user", Limits: []Limit{
					{Name: "bucket", Unit: Tokens, Rate: "100/d"}, {Name: "quota", Unit: Tokens, Quota: "200/month"},
				}}}},
				Steps: []step{
					check{Label: 1, User: "ann", Tokens: 20},
					reserve{Label: 2, User: "ann", Tokens: 30},
					reserve{Label: 3, User: "ann", Tokens: 10},
					reset{Via: 1, User: "ann", Limit: 1},
					check{User: "ann", Tokens: 50},
					extend{Of: 2, Tokens: 35},
					refund{Of: 1, Via: 2},
					settle{Of: 2, Tokens: 1},
					look{User: "ann", Tokens: 51},
					reset{Via: 2, User: "ann"},
					settle{Of: 3, Tokens: 17},
					look{User: "ann", Tokens: 94},
				},
			})
		})
	}
}

// TestResetOutlastsDrainedUsage refunds charges that would have drained long before.
func TestResetOutlastsDrainedUsage(t *testing.T) {
	for _, target := range everyStore {
		replay(t, on(target, userPolicy(tokenRate("a", "5000/h")),
			reserve{Label: 1, User: "ann", Tokens: 3, Life: 10 * time.Second}, reset{User: "ann"},
			reserve{Label: 2, User: "ann", Tokens: 150}, pass{15 * time.Second}))
	}
}

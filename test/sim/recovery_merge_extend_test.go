package sim

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// pairedCalls has one call for each key, to which the policies llm and small apply.
type pairedCalls struct {
	*lives
	ids sync.Map
}

func newPairedCalls(t *testing.T) *pairedCalls {
	const small = "  small: {key: [k], with: [llm], consistency: direct, limits: [{quota: 400/month, unit: tokens}]}\n"
	set, err := policy.Parse("limits.yaml", []byte(quotasYAML+small))
	if err != nil {
		t.Fatal(err)
	}
	c := &pairedCalls{lives: newQuotasAt(t, 1, fiveNodes[:3], func(c *node.Config) { c.Policies = set })}
	c.reserveAll(true, time.Minute)("n1", 300) // so that a double refund shows
	return c
}

func (c *pairedCalls) begin(at string) {
	c.eachKey(func(key string) error {
		req := policy.ReserveRequest{Begin: true, Life: time.Minute, Known: map[string]int64{"tokens": 10}}
		req.Policy = "small"
		req.Attributes = map[string]string{"k": key}
		r, err := c.get(at).Reserve(c.t.Context(), req)
		c.ids.Store(key, r.ID)
		return err
	})
}

func (c *pairedCalls) extend(at string, tokens int64, want bool) {
	c.eachKey(func(key string) error {
		id, _ := c.ids.Load(key)
		r, err := c.get(at).Extend(c.t.Context(), id.(string), map[string]int64{"tokens": tokens})
		if err == nil && r.Allowed != want {
			return fmt.Errorf("extending to %d: %+v", tokens, r.Decision)
		}
		return err
	})
}

func (c *pairedCalls) settle(at string, tokens int64) {
	c.eachKey(func(key string) error {
		id, _ := c.ids.Load(key)
		_, err := c.get(at).Settle(c.t.Context(), id.(string), map[string]int64{"tokens": tokens})
		return err
	})
}

// TestMergeOfExtendedReservations: the steps of a call go to different nodes, while n2 is cut off.
func TestMergeOfExtendedReservations(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for name, tt := range map[string]struct {
		run  func(c *pairedCalls, cut func())
		used int64
	}{
		"a replay lacks the extension": {func(c *pairedCalls, cut func()) {
			c.begin("n1")
			c.extend("n2", 200, true)
			time.Sleep(time.Second)
			cut()
			c.settle("n2", 3)
		}, 3},
		"the new owner drops an extension of a settled call": {func(c *pairedCalls, cut func()) {
			c.begin("n1")
			time.Sleep(time.Second)
			cut()
			c.settle("n2", 3)
			time.Sleep(2 * time.Second)
			c.extend("n1", 500, false)
		}, 3},
		"the new owner knows only a dropped extension": {func(c *pairedCalls, cut func()) {
			cut()
			c.begin("n2")
			time.Sleep(2 * time.Second)
			c.extend("n1", 500, false)
		}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newPairedCalls(t)
				var heal func()
				tt.run(c, func() { heal = c.cut("n2") })
				time.Sleep(7 * time.Second) // n2 forgets what to replay
				heal()
				time.Sleep(5 * time.Second)
				c.wantUsed("n1", "llm", 300+tt.used)
				c.settle("n3", 3)
				c.wantUsed("n1", "llm", 303)
			})
		})
	}
}

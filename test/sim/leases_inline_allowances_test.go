package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestInlineLimitsAreExactWithAllowances(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		limit := bucket.Limit{Count: 1, Per: time.Hour, Burst: 200}
		ask := func(key string, n int, gap time.Duration) (admitted, local int) {
			for i := range n {
				time.Sleep(gap)
				d, err := s.ready()[i%3].Check(t.Context(), policy.Request{Policy: "route", Key: key, Limit: &limit})
				if err != nil || d.Degraded {
					t.Fatalf("%+v, %v", d, err)
				}
				if d.Allowed {
					admitted++
				}
				if d.DecidedBy == policy.Lease {
					local++
				}
			}
			return admitted, local
		}
		ask("frequent", 400, 0) // each node keeps the plan
		const used = 40
		for _, c := range []struct {
			key    string
			change func() (left int)
		}{
			{"unchanged", func() int { return 200 - used }},
			{"reset", func() int {
				if _, err := s.ready()[0].Reset(t.Context(), policy.ResetRequest{Policy: "route", Key: "reset", Inline: true}); err != nil {
					t.Fatal(err)
				}
				return 200
			}},
			{"lowered", func() int {
				limit.Burst = 100
				return 100 - used
			}},
		} {
			if _, local := ask(c.key, used, 40*ms); local < used/4 {
				t.Errorf("%s: allowances admit only %d of %d", c.key, local, used)
			}
			left := c.change()
			if admitted, _ := ask(c.key, left+10, 40*ms); admitted != left {
				t.Errorf("%s: admitted %d more, want %d", c.key, admitted, left)
			}
		}
	})
}

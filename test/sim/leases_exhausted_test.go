package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestCrashUnderOverload is the demo in virtual time. Keys that are being denied gain only what the replica has
// missed: neither a share's burst, nor a second time the tokens that fallbacks have admitted.
func TestCrashUnderOverload(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		limit := bucket.Limit{Count: 50, Per: time.Second, Burst: 100}
		var groups []*fleetGroup
		for i := range 12 {
			groups = append(groups, &fleetGroup{policy: "api", key: fmt.Sprint(i), perSec: 300, limits: []bucket.Limit{limit}})
		}
		f := newFleet(t, 1, groups, func(c *node.Config) { c.Deadline = 0 })
		for i := range 3 {
			f.start(name(i))
		}
		f.settle()
		f.load()
		time.Sleep(time.Second)
		f.crash(name(1))
		time.Sleep(1500 * ms)
		f.stop.Store(true)
		f.loading.Wait()
		var byFallback int64
		for _, g := range groups {
			byFallback += g.ruled
			if over := g.over(); over > limit.Count*int64(moment)/int64(limit.Per) {
				t.Errorf("key %s has admitted %d too many", g.key, over)
			}
		}
		if byFallback == 0 {
			t.Error("the fallbacks have not admitted the refill")
		}
	})
}

// Each settlement ends the repeated denials of its key, but a flood does not reach the owner because of that.
func TestFloodStaysDespiteSettlements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCachingFleet(t, cachedAnswer{policy: "limits: [{rate: 300/d, algorithm: sliding_window}]"})
		k := c.newKey("flood")
		const rounds, checks = 10, 500
		forwarded := 0
		for range rounds {
			if err := c.asked.Cancel(t.Context(), k.reservation); err != nil {
				t.Fatal(err)
			}
			r, err := c.asked.Reserve(t.Context(), policy.ReserveRequest{Request: k.request(200)})
			if err != nil || !r.Allowed {
				t.Fatalf("the returned tokens are not available: %+v, %v", r, err)
			}
			k.reservation = r.ID
			for range checks {
				if k.decide(k.request(1)).DecidedBy == policy.Owner {
					forwarded++
				}
				time.Sleep(ms / 5)
			}
		}
		if forwarded > rounds*checks/40 {
			t.Errorf("%d of %d checks have reached the owner", forwarded, rounds*checks)
		}
	})
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestRefundIsNotRetried checks that a refund whose answer is lost is not sent again, although its deadline
// would allow that.
func TestRefundIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &fleetGroup{policy: "p", key: "x", limits: []bucket.Limit{{Count: 1, Per: 24 * time.Hour, Burst: 10}}}
		f := newFleet(t, 1, []*fleetGroup{g}, nil)
		for _, name := range []string{"a", "b", "c"} {
			f.start(name)
		}
		f.settle()
		a, refunds := f.get("a"), 0
		for i := range 10 {
			req := policy.Request{Policy: "p", Key: fmt.Sprint("k", i), Cost: 10}
			d, err := a.Check(t.Context(), req)
			if err != nil || !d.Allowed {
				t.Fatalf("%+v, %v", d, err)
			}
			owner := d.Node
			if owner == "a" {
				continue
			}
			refunds++
			f.network.Cut(owner, "a")
			time.AfterFunc(700*time.Millisecond, func() { f.network.Heal(owner, "a") })
			req.Cost, req.Refund = 3, true
			if _, err := a.Check(t.Context(), req); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("got %v, want an unconfirmed refund", err)
			}
			time.Sleep(5 * time.Second)
			req.Refund, req.CheckOnly = false, true
			if d, err := f.get(owner).Check(t.Context(), req); err != nil || d.Remaining > 3 {
				t.Errorf("key %s: %d remaining after a refund of 3, %v", req.Key, d.Remaining, err)
			}
		}
		if refunds == 0 {
			t.Error("no key has another owner")
		}
	})
}

package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestIdleSlots checks that idle slots are not replicated, and that they survive a handoff and a
// failover, both before and after an upgrade is finalized.
func TestIdleSlots(t *testing.T) {
	machine.Sweep(t)
	for _, unfinalized := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			k := &calledKey{unreachable: policy.UnreachableDeny, limit: 1}
			set := callPolicies(t, []*calledKey{k})
			f := newFleet(t, 1, nil, func(c *node.Config) {
				c.Policies = set
				c.Deadline = time.Second
				c.Unfinalized = unfinalized
			})
			for i := range 3 {
				f.start(name(i))
			}
			f.settle()
			holder := f.get(name(0))
			reserve := func(i int) policy.Reservation {
				req := k.request()
				req.Key = fmt.Sprint(i)
				req.Life = 5 * time.Minute
				r, err := holder.Reserve(t.Context(), req)
				if err != nil {
					t.Fatal(err)
				}
				return r
			}
			var held []policy.Reservation
			for i := range 40 {
				held = append(held, reserve(i))
			}
			wantHeld := func(when string) {
				for i, r := range held {
					select {
					case <-r.Lost:
						t.Fatalf("unfinalized %v, %s: slot %d is lost", unfinalized, when, i)
					default:
					}
					if !r.Allowed || reserve(i).Allowed {
						t.Fatalf("unfinalized %v, %s: slot %d is free", unfinalized, when, i)
					}
				}
			}
			replicated := func() (bytes uint64) {
				for _, m := range f.living() {
					bytes += m.Stats().Ownership.SentBytes
				}
				return bytes
			}

			time.Sleep(2 * time.Second)
			before := replicated()
			time.Sleep(4 * time.Second)
			if bytes := replicated() - before; bytes > 0 {
				t.Errorf("unfinalized %v: idle slots replicated %d bytes", unfinalized, bytes)
			}
			wantHeld("while idle")

			f.start(name(3))
			f.settle()
			wantHeld("after a handoff")
			time.Sleep(4 * time.Second)

			f.crash(name(1))
			for i, r := range held {
				f.loading.Go(func() {
					f.owned()
					if b, err := holder.Begin(t.Context(), r.ID); err != nil || !b.Allowed {
						t.Errorf("unfinalized %v: extending slot %d after a failover: %+v, %v", unfinalized, i, b, err)
					}
				})
			}
			f.loading.Wait()
			time.Sleep(4 * time.Second)
			wantHeld("after a failover")
		})
	}
}

package sim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

type checkFunc = func(context.Context, policy.Request) (policy.Decision, error)

// A client sends exactly its quota. It leaves a lease behind each time that it moves to another node.
func TestMovingClientGetsItsQuota(t *testing.T) {
	machine.Sweep(t)
	for _, tt := range []struct {
		limits  string
		quota   int
		clients bool
	}{
		{"[{quota: 100/month}]", 100, false},
		{"[{quota: 600/month}]", 600, false},
		{"[{quota: 600/month}]", 600, true},
		{"[{rate: 600/30d}]", 600, false},
		{"[{rate: 600/h, algorithm: fixed_window}]", 600, false},
		{"[{rate: 600/h, algorithm: sliding_window}]", 600, false},
		{"[{name: rate, rate: 5000/s}, {name: quota, quota: 600/day}]", 600, false},
	} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCachingFleet(t, cachedAnswer{policy: "limits: " + tt.limits})
				var checks []checkFunc
				for _, m := range c.living() {
					checks = append(checks, m.Check)
					if tt.clients {
						checks[len(checks)-1] = c.dial(new(outsider), m.name).Check
					}
				}
				for n, stays := range []int{34, 45, 67, 110, 190} {
					req := policy.Request{Policy: "api", Key: fmt.Sprint("user", n)}
					for i := range tt.quota + 1 {
						d, err := checks[(n+i/stays)%len(checks)](t.Context(), req)
						if err != nil || d.Allowed != (i < tt.quota) {
							t.Fatalf("request %d, with %d at each node: %+v, %v", i+1, stays, d, err)
						}
						time.Sleep(5 * ms)
					}
				}
			})
		})
	}
}

// A request for all the rest of a quota does not wait for the leases, but its client comes back when they have.
func TestEarlyDenialSaysToRetrySoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCachingFleet(t, cachedAnswer{policy: "limits: [{quota: 10000/month}]"})
		nodes := c.living()
		for n, asked := range nodes {
			req := policy.Request{Policy: "api", Key: fmt.Sprint("user", n)}
			for i := range 300 {
				if d, err := nodes[i%len(nodes)].Check(t.Context(), req); err != nil || !d.Allowed {
					t.Fatalf("%+v, %v", d, err)
				}
				time.Sleep(ms)
			}
			req.Cost = 9700
			d, err := asked.Check(t.Context(), req)
			if err != nil || d.Allowed || d.Never || d.RetryAfter > lease.TTL {
				t.Fatalf("got %+v, %v, want an early denial with a short wait", d, err)
			}
			time.Sleep(d.RetryAfter)
			if d, err = asked.Check(t.Context(), req); err != nil || !d.Allowed {
				t.Errorf("the retry gets %+v, %v", d, err)
			}
		}
	})
}

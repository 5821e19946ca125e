package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A stickyCaller sends its checks to one random instance, until that stops. It is not safe for concurrent use.
type stickyCaller struct {
	run *largeRun
	at  *instance
}

func (c *stickyCaller) check(req policy.Request) (policy.Decision, error) {
	r := c.run
	r.mu.Lock()
	if c.at == nil || c.at.stopping {
		c.at = r.serving[r.dice.IntN(len(r.serving))]
	}
	n := c.at.Node
	r.mu.Unlock()
	d, err := n.Check(context.Background(), req)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && !c.at.stopping {
		r.t.Errorf("%s is running, and has failed a check: %v", c.at.name, err)
	}
	return d, err
}

// exceedShare repeats a daily request that a fallback has just admitted, until the instance's share must be used up.
func (c *stickyCaller) exceedShare(req policy.Request) {
	nodes := max(len(c.run.running())/4, 1) // an instance that is cut off counts only its side
	share := (int(daily[0].Burst) + nodes - 1) / nodes
	first := c.at
	for range share {
		if d, _ := c.check(req); !d.Allowed || !d.Degraded || c.at != first {
			return
		}
	}
	c.run.t.Errorf("the fallback of %s has admitted more than its share of %d", first.name, share)
}

// flood keeps asking for a whole daily limit. An instance that has denied it must not admit it by fallback.
func (c *stickyCaller) flood(ctx context.Context, key string) {
	var deniedAt *instance
	for ; ctx.Err() == nil; time.Sleep(200 * ms) {
		switch d, err := c.check(policy.Request{Policy: "daily", Key: key, Cost: daily[0].Burst}); {
		case err != nil:
		case d.Allowed && d.Degraded && c.at == deniedAt:
			c.run.t.Errorf("the fallback of %s has admitted a key that was being denied there", c.at.name)
		case !d.Allowed && !d.Degraded:
			deniedAt = c.at
		}
	}
}

func ampleQuota() *fleetGroup {
	return &fleetGroup{policy: "quota", limits: []bucket.Limit{{Count: 1, Per: time.Hour, Burst: 2_000_000}}}
}

// customerInterval is short enough for allowances, and too long for leases.
const customerInterval = 35 * ms

// serveCustomers starts the callers of one event that stay at their instances: exhausted ones, and those
// whose usage is audited.
func (r *largeRun) serveCustomers(ctx context.Context, callers *sync.WaitGroup) (customers []*customer) {
	for i := range 12 {
		key := fmt.Sprint("e", r.rounds, "-", i)
		callers.Go(func() { (&stickyCaller{run: r}).flood(ctx, key) })
	}
	for i := range 6 {
		c := &customer{policy: "quota", key: fmt.Sprint(r.rounds, "-", i)}
		customers = append(customers, c)
		callers.Go(func() {
			for caller := (stickyCaller{run: r}); ctx.Err() == nil; time.Sleep(customerInterval) {
				c.record(caller.check(c.request()))
			}
		})
	}
	return customers
}

// audit compares the usage of an event's customers with what they were admitted.
func (r *largeRun) audit(event string, customers []*customer, faults, replicasLost bool) {
	const (
		allowance    = 16 / customerCost
		unreplicated = int64(time.Duration(moment)/customerInterval) + 1
	)
	synctest.Wait() // the counts must not change while they are read
	var takeovers, lostAnswers, local int64
	r.mu.Lock()
	if faults { // instances that are killed together count once
		takeovers = 1 + int64(len(slices.Compact(r.killedAt)))
	}
	r.killedAt = nil
	r.mu.Unlock()
	running := r.running()
	for _, in := range running {
		lostAnswers += int64(in.Stats().LostAnswers)
	}
	for _, c := range customers {
		mayAdd := takeovers*allowance + c.unknown.Load() + lostAnswers
		mayLose := takeovers * (allowance + unreplicated)
		if over := c.overcharge(r.t, running[0].Node); over > mayAdd || (over < -mayLose && !replicasLost) {
			r.t.Errorf("%s: %v was admitted %d, and charged %+d; want %d to %+d", event, c, c.admitted.Load(), over, -mayLose, mayAdd)
		}
		if denied := c.denied.Load() + c.failedClosed.Load(); denied > 0 {
			r.t.Errorf("%s: %v was denied %d requests that fit", event, c, denied)
		}
		local += c.local.Load()
	}
	if local == 0 {
		r.t.Errorf("%s: the load uses no allowances", event)
	}
}

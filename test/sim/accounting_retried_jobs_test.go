package sim

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
)

const jobsYAML = `
version: 1
policies:
  jobs:
    key: [tenant]
    limits: {requests: {credits: 1000000}}
    tiers: {postpaid: {unlimited: true}}
    usage: {}
`

// TestRetriedJobsAreChargedOnce runs jobs that fail at random, and are refunded and retried under their IDs for longer
// than one call is remembered. Calls go to any node, and some are sent twice at once.
func TestRetriedJobsAreChargedOnce(t *testing.T) {
	machine.Sweep(t)
	jobs := machine.Seeds(50, 50, 1000)
	synctest.Test(t, func(t *testing.T) {
		c, sink := newSettingsCluster(t), new(receiver.Sink)
		var err error
		if c.policies, err = policy.Parse("limits.yaml", []byte(jobsYAML)); err != nil {
			t.Fatal(err)
		}
		var meters []*meter.Meter
		c.configure = func(cfg *node.Config) {
			if cfg.Meter, err = meter.Open(meter.Config{Dir: t.TempDir(), Sink: sink, Interval: 15 * time.Minute}); err != nil {
				t.Fatal(err)
			}
			cfg.TableBytes = 32 << 20
			meters = append(meters, cfg.Meter)
		}
		c.start(nodeNames(3)...)
		c.settle()
		succeeded := map[string]*atomic.Int64{"prepaid": {}, "postpaid": {}}
		var running sync.WaitGroup
		for i := range jobs {
			for tenant, sum := range succeeded {
				attributes := map[string]string{"tenant": tenant, "tier": tenant}
				req := policy.Request{Policy: "jobs", Attributes: attributes, Cost: 1 + int64(i%100), ID: fmt.Sprint("job", i)}
				running.Go(func() { sum.Add(c.runJob(req, rand.New(rand.NewPCG(1, uint64(i))))) })
			}
		}
		running.Wait()
		usage, err := c.running["n1"].Usage(t.Context(), policy.Request{Policy: "jobs", Key: "prepaid"})
		if want := fmt.Sprint(succeeded["prepaid"].Load()); err != nil || usage.Limits[0].Credits.Used != want {
			t.Errorf("usage is %+v, %v, want %s credits", usage, err, want)
		}
		time.Sleep(3 * time.Second)
		c.stop(c.names()...)
		for _, m := range meters {
			if err := m.Close(t.Context()); err != nil {
				t.Error(err)
			}
		}
		_, bill := sink.Report(t)
		for tenant, sum := range succeeded {
			if want := fmt.Sprint(sum.Load()); bill[tenant+" jobs requests"] != want {
				t.Errorf("the bill is %v, want %s for %s", bill, want, tenant)
			}
		}
		t.Logf("%d jobs of each tenant: %v", jobs, bill)
	})
}

// runJob tries a job up to six times. It returns its cost if it has succeeded, and otherwise 0.
func (c *settingsCluster) runJob(req policy.Request, random *rand.Rand) int64 {
	send := func(isRefund bool) {
		req.Refund = isRefund
		var copies sync.WaitGroup
		for range 1 + random.IntN(2) {
			n := c.running[c.names()[random.IntN(len(c.running))]]
			copies.Go(func() {
				if d, err := n.Check(c.t.Context(), req); err != nil || !d.Allowed || d.Degraded {
					c.t.Errorf("%+v: %+v, %v", req, d, err)
				}
			})
		}
		copies.Wait()
	}
	for range 6 {
		send(false)
		time.Sleep(time.Duration(random.Int64N(int64(time.Minute))))
		send(false) // the queue delivers it again
		if random.IntN(3) == 0 {
			return req.Cost
		}
		send(true)
	}
	return 0
}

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

const customerPolicies = `
version: 1
api_keys: {required: false}
policies:
  plan: {key: [tenant], limits: [{quota: 1M/month}]}
  filler: {key: [k], limits: [{quota: 1M/month}]}
`

// storeAPIKeys gives each of so many customers an API key.
func (s *shop) storeAPIKeys(customers int) {
	keys := make([]policy.APIKey, customers)
	for i := range keys {
		keys[i] = policy.APIKey{Hash: policy.HashKey(fmt.Sprint("sk-", i)), Tenant: fmt.Sprint("t", i)}
	}
	for _, r := range s.ready()[0].SetAPIKeys(s.t.Context(), keys) {
		if r.Err != nil {
			s.t.Fatal(r.Err)
		}
	}
}

// checkCustomer sends one request of a customer, and reports whether it has waited for another node.
func (s *shop) checkCustomer(m *member, customer int) (hasWaited bool) {
	begun := time.Now()
	req := policy.Request{Policy: "plan", Attributes: map[string]string{"api_key": fmt.Sprint("sk-", customer)}}
	if d, err := m.Check(s.t.Context(), req); err != nil || !d.Allowed || d.Degraded {
		s.t.Errorf("customer %d at %s: %+v, %v", customer, m.name, d, err)
	}
	return time.Since(begun) > 0
}

// A customer's first check looks up the API key and is forwarded. The second needs no message of its own.
func TestMessagesOfRareCustomers(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	const rare = 300
	for name, crowd := range map[string]struct {
		tableMiB        int64
		apiKeys, quotas int
	}{
		"empty caches":    {tableMiB: 64},
		"many API keys":   {tableMiB: 16, apiKeys: 700}, // further ones are packed
		"many allowances": {tableMiB: 64, quotas: 27_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startNodes(t, customerPolicies, func(c *node.Config) { c.TableBytes = crowd.tableMiB << 20 })
				m := s.ready()[0]
				s.storeAPIKeys(rare + crowd.apiKeys + 1)
				s.checkCustomer(m, rare+crowd.apiKeys) // starts the watch for changes of API keys
				time.Sleep(time.Second)
				var callers sync.WaitGroup
				for caller := range 100 {
					callers.Go(func() {
						for i := caller; i < crowd.apiKeys; i += 100 {
							s.checkCustomer(m, rare+i)
						}
						for i := caller; i < crowd.quotas; i += 100 {
							s.ask(m, "filler", fmt.Sprint(i), policy.Request{})
						}
					})
				}
				callers.Wait()
				for i := range 300 { // makes the node busy enough for allowances
					s.ask(m, "filler", fmt.Sprint("busy", i), policy.Request{})
				}
				pass := func() (waited int, frames float64) {
					s.traffic.frames[checkFrames].Store(0)
					s.traffic.frames[callFrames].Store(0)
					for i := range rare {
						if s.checkCustomer(m, i) {
							waited++
						}
						time.Sleep(ms)
					}
					return waited, float64(s.traffic.frames[checkFrames].Load()+s.traffic.frames[callFrames].Load()) / rare
				}
				// Other nodes own two thirds of the API keys and of the quotas. Periodic messages count too.
				_, first := pass()
				if first < 2 || first > 4 {
					t.Errorf("a first check takes %.2f frames, want 2 to 4", first)
				}
				waited, second := pass()
				if waited > 0 || second > 0.4 {
					t.Errorf("%d second checks wait, and each takes %.2f frames, want only periodic ones", waited, second)
				}
				t.Logf("%.2f frames for a first check, and %.2f for a second", first, second)
			})
		})
	}
}

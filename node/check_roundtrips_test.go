package node

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

const (
	paidCustomers = 24
	paidRoundTrip = 4 * time.Millisecond
)

// paidAPI is a cluster with stored API keys, bans and a limit on invalid keys. Every node has seen
// every customer.
type paidAPI struct {
	t     *testing.T
	nodes []*Node
	delay atomic.Int64
}

func startPaidAPI(t *testing.T) *paidAPI {
	p := &paidAPI{t: t}
	p.delay.Store(int64(paidRoundTrip / 2))
	network := &mem.Network{
		After: func(d time.Duration, f func()) { time.AfterFunc(d, f) },
		Delay: func(_, _ string) time.Duration { return time.Duration(p.delay.Load()) },
	}
	policies := set(t, `api_keys: {required: true, invalid: guesses}
customers: {}
policies:
  guesses: {key: [ip], limits: [{rate: 2/d}], block_for: 1h}
  address: {key: [ip], limits: [{rate: 1000/d}], block_for: 1h}
  user: {key: [user], limits: [{rate: 100/min}], block_for: 1h}
  plan: {key: [tenant], limits: [{quota: 1000/year}]}
  monthly: {when: {billed: present}, key: [tenant], limits: [{quota: 1/month, starts: billing_day}]}`)
	p.nodes = startCluster(t, network, 3, func(_ int, c *Config) {
		c.Policies, c.Deadline = policies, 0
		c.Ring.Partitions = 31
	})
	for i := range paidCustomers {
		p.store(policy.APIKey{Hash: policy.HashKey(paidKey(i)), User: fmt.Sprint("u", i), Tenant: fmt.Sprint("t", i)})
	}
	for i := range paidCustomers / 2 {
		changeCustomer(t, p.nodes[0], policy.CustomerChange{ID: fmt.Sprint("t", i), Tier: new("pro")})
	}
	for range 2 { // the first round starts the watch
		for i := range 3 * paidCustomers {
			check(t, p.nodes[i%3], paidRequest(i/3))
		}
		time.Sleep(5 * time.Second)
	}
	return p
}

func paidKey(i int) string { return fmt.Sprint("sk-", i) }

func paidRequest(i int) policy.Request {
	return policy.Request{Attributes: map[string]string{"api_key": paidKey(i), "ip": fmt.Sprint("192.0.2.", i)}}
}

func (p *paidAPI) store(k policy.APIKey) {
	if r := p.nodes[0].SetAPIKeys(p.t.Context(), []policy.APIKey{k}); r[0].Err != nil {
		p.t.Fatal(r[0].Err)
	}
}

func (p *paidAPI) used(i int) string {
	u, err := p.nodes[0].Usage(p.t.Context(), policy.Request{Policy: "plan", Key: fmt.Sprint("t", i)})
	if err != nil {
		p.t.Fatal(err)
	}
	return string(u.Limits[0].Used)
}

func forEachEntryPoint(t *testing.T, test func(p *paidAPI, ask func(via int, req policy.Request) policy.Decision)) {
	for _, name := range []string{"check", "request ID", "together", "batch", "reserve"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, ids := startPaidAPI(t), 0
				test(p, func(via int, req policy.Request) policy.Decision {
					n := p.nodes[via%3]
					switch name {
					case "request ID":
						ids++
						req.ID = fmt.Sprint(ids)
					case "together":
						return n.CheckTogether(t.Context(), []policy.Request{req})[0].Decision
					case "batch":
						return n.CheckBatch(t.Context(), []policy.Request{req})[0].Decision
					case "reserve":
						r, err := n.Reserve(t.Context(), policy.ReserveRequest{Request: req})
						if err != nil {
							t.Error(err)
						}
						return r.Decision
					}
					return check(t, n, req)
				})
			})
		})
	}
}

func TestKnownCustomerTakesOneRoundTrip(t *testing.T) {
	machine.Sweep(t)
	forEachEntryPoint(t, func(p *paidAPI, ask func(int, policy.Request) policy.Decision) {
		for i := range paidCustomers { // a booking first recalls the allowances of the checks in the setup
			ask(i, paidRequest(i))
		}
		begun := time.Now()
		for i := range 3 * paidCustomers {
			if d := ask(i, paidRequest(i/3)); !d.Allowed || d.Degraded {
				p.t.Fatalf("%+v", d)
			}
		}
		trips := float64(time.Since(begun)) / float64(3*paidCustomers*paidRoundTrip)
		p.t.Logf("%.2f sequential round trips", trips)
		if trips > 1 {
			p.t.Error("want at most 1")
		}
	})
}

// Another node has seen the offense, so the asked node does not expect a denial.
func TestUnexpectedDenialChargesNothing(t *testing.T) {
	machine.Sweep(t)
	forEachEntryPoint(t, func(p *paidAPI, ask func(int, policy.Request) policy.Decision) {
		deniedBy := []string{"user", "guesses"}
		for i := range paidCustomers {
			offense := paidRequest(i)
			offense.Cost = 60
			if deniedBy[i%2] == "guesses" {
				offense.Attributes["api_key"] = "wrong"
			}
			check(p.t, p.nodes[i%3], offense)
			check(p.t, p.nodes[i%3], offense)
		}
		for i := range paidCustomers {
			before := p.used(i)
			for via := range 4 {
				if d := ask(i+1+via, paidRequest(i)); d.Allowed || d.Policy != deniedBy[i%2] || d.Refusal != policy.Banned {
					p.t.Errorf("customer %d: %+v, want a ban by %s", i, d, deniedBy[i%2])
				}
			}
			if after := p.used(i); after != before {
				p.t.Errorf("customer %d: the usage went from %s to %s", i, before, after)
			}
		}
	})
}

func TestWatchedKeyIsRevokedWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPaidAPI(t)
		for i := range paidCustomers {
			p.store(policy.APIKey{Hash: policy.HashKey(paidKey(i))})
			time.Sleep(time.Second)
			if d := check(t, p.nodes[i%3], paidRequest(i)); d.DecidedBy != policy.InvalidAPIKey {
				t.Errorf("key %d: %+v", i, d)
			}
			if _, v := p.nodes[(i+1)%3].VerifyAPIKey(t.Context(), paidKey(i)); v != policy.KeyRevoked {
				t.Errorf("key %d is %v", i, v)
			}
		}
	})
}

func TestVerifyAPIKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPaidAPI(t)
		n := p.nodes[0]
		expect := func(key string, want policy.KeyVerdict) {
			t.Helper()
			if _, v := n.VerifyAPIKey(t.Context(), key); v != want {
				t.Errorf("%s is %v, want %v", key, v, want)
			}
		}
		expect("new", policy.KeyUnknown)
		p.store(policy.APIKey{Hash: policy.HashKey("new"), User: "ann", ExpiresAt: time.Now().Add(200 * time.Millisecond)})
		expect("new", policy.KeyValid)
		time.Sleep(200 * time.Millisecond)
		expect("new", policy.KeyExpired)

		begun := time.Now()
		for i := range paidCustomers {
			expect(paidKey(i), policy.KeyValid)
		}
		if time.Since(begun) > 0 {
			t.Error("keys that checks have seen were looked up again")
		}

		// Checks keep a key whose owner is unreachable, but VerifyAPIKey does not.
		p.nodes[1].Close()
		p.nodes[2].Close()
		time.Sleep(time.Second)
		for i := range paidCustomers {
			req := paidRequest(i)
			ctx, owner := policy.WithIdentity(t.Context())
			if d, _ := n.Check(ctx, req); owner.User == "" && d.Policy != "guesses" {
				t.Errorf("key %d was not accepted: %+v", i, d)
			}
			if id := n.engine.Identity.APIKeyID(policy.HashKey(paidKey(i))); !n.cl.View().Owns(n.cl.PartitionOf(id)) {
				expect(paidKey(i), policy.KeyUnchecked)
			}
		}
	})
}

// Unknown keys fill all lookup slots, because the network is slow.
func TestUnknownKeysDoNotDelayKnownOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPaidAPI(t)
		p.delay.Store(int64(300 * time.Millisecond))
		time.Sleep(2 * time.Second)
		for i := range 500 {
			go p.nodes[0].VerifyAPIKey(t.Context(), fmt.Sprint("wrong", i))
		}
		synctest.Wait()
		for i := range paidCustomers {
			go func() {
				begun := time.Now()
				if _, v := p.nodes[0].VerifyAPIKey(t.Context(), paidKey(i)); v != policy.KeyValid || time.Since(begun) > time.Second {
					t.Errorf("key %d is %v after %v", i, v, time.Since(begun))
				}
			}()
		}
		time.Sleep(5 * time.Second)
	})
}

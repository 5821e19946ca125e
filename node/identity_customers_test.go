package node

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

const customerPolicies = `customers: {attribute: tenant}
policies:
  plan:
    key: [tenant]
    limits: [{name: month, quota: 10/month, starts: renews_on}]
    tiers: {pro: {limits: [{name: month, quota: 1000/month, starts: renews_on}]}}
  strict:
    key: [tenant]
    consistency: strict
    limits: {requests: 10/d}
    tiers: {pro: {limits: {requests: 1000/d}}}
  routes: {key: [route, tenant], limits: {requests: 5/d}}`

func startWithCustomers(t *testing.T) []*Node {
	redis := NewMemoryStore(new(fixedClock(time.Now().UnixNano())))
	return startCluster(t, new(mem.Network), 3, func(_ int, c *Config) {
		c.Policies = set(t, customerPolicies)
		c.Strict = redis
		c.KeepDenials = time.Hour
		c.Deadline = time.Second
		c.Ring.Partitions = 7
	})
}

func changeCustomer(t *testing.T, n *Node, changes ...policy.CustomerChange) {
	t.Helper()
	for _, r := range n.Customers().Change(t.Context(), changes...) {
		if r.Err != nil {
			t.Error(r.Err)
		}
	}
}

func TestCustomerRecordAppliesWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startWithCustomers(t)
		expect := func(name string, limit int64) {
			t.Helper()
			time.Sleep(time.Second)
			for _, n := range nodes {
				byKey := policy.Request{Policy: name, Key: "acme", CheckOnly: true}
				byAttribute := policy.Request{Policy: name, Attributes: map[string]string{"tenant": "acme", "tier": "free"}}
				batch := n.CheckBatch(t.Context(), []policy.Request{byKey})
				for _, d := range []policy.Decision{check(t, n, byKey), check(t, n, byAttribute), batch[0].Decision} {
					if d.Limit != limit || (limit == 0) != (d.DecidedBy == policy.Suspended) || d.User != nil {
						t.Fatalf("%s: %+v, want the limit %d", name, d, limit)
					}
				}
			}
		}
		expect("plan", 10)
		expect("strict", 10) // by now, the watch confirms that there is no record
		changeCustomer(t, nodes[0], policy.CustomerChange{ID: "acme", Tier: new("pro"), BillingDay: new(17)})
		expect("plan", 1000)
		expect("strict", 1000)
		nodes[0].SetLimits(t.Context(), []policy.KeyLimits{
			{Policy: "plan", Parts: []string{"acme"}, Text: `{"limits": [{"name": "month", "quota": "77/month"}], "keep_others": true}`},
			{Policy: "routes", Parts: []string{"/a", "acme"}, Text: `{"unlimited": true}`},
			{Policy: "routes", Parts: []string{"acme", "other"}, Text: `{"unlimited": true}`},
		})
		expect("plan", 77)
		changeCustomer(t, nodes[1], policy.CustomerChange{ID: "acme", Suspended: new(true)})
		expect("plan", 0)
		if allowed, err := nodes[2].Allow(t.Context(), "strict", "acme"); allowed || err != nil {
			t.Errorf("Allow: %v, %v", allowed, err)
		}
		if d := check(t, nodes[0], policy.Request{Policy: "routes", Parts: []string{"/a", "acme"}}); d.Allowed {
			t.Errorf("with an unlimited override: %+v", d)
		}
		c, err := nodes[2].Customers().Get(t.Context(), "acme")
		if err != nil || len(c.Usage) != 3 || len(c.Overrides) != 2 || len(c.Denials) == 0 ||
			c.Usage[0].Limits[0].Renews.Day() != 17 {
			t.Errorf("view: %+v, %v", c, err)
		}
		if page, err := nodes[0].ListLimits(t.Context(), policy.KeyQuery{}); err != nil || len(page.Keys) != 3 {
			t.Errorf("overrides: %+v, %v", page, err)
		}

		if f, err := nodes[0].ForgetKey(t.Context(), KeyToForget{Attribute: "tenant", Value: "acme"}); err != nil || !f.Customer {
			t.Errorf("erased: %+v, %v", f, err)
		}
		expect("plan", 10)
		for _, r := range nodes[0].Audit(t.Context(), time.Time{}, 0).Records {
			if r.IsOfCustomer() && !r.Forgotten {
				t.Errorf("the audit log keeps %+v", r)
			}
		}
	})
}

func TestDecisionNamesCustomer(t *testing.T) {
	forEachEntryPoint(t, func(p *paidAPI, ask func(int, policy.Request) policy.Decision) {
		changeCustomer(p.t, p.nodes[0], policy.CustomerChange{ID: "t1", Suspended: new(true)})
		guess := paidRequest(2)
		guess.Attributes["api_key"] = "wrong"
		ask(0, guess)
		ask(0, guess)
		time.Sleep(time.Second)
		for via := range 6 {
			if k := ask(via, paidRequest(0)).User; k == nil || k.User != "u0" || k.Tenant != "t0" || k.Tier != "pro" {
				p.t.Errorf("owner: %+v", k)
			}
			if d := ask(via, paidRequest(1)); d.Allowed || d.DecidedBy != policy.Suspended || d.User == nil {
				p.t.Errorf("suspended: %+v", d)
			}
			if d := ask(via, paidRequest(2)); d.Allowed || d.User != nil {
				p.t.Errorf("a client that guesses learns that its key is valid: %+v", d)
			}
		}
		time.Sleep(2 * time.Second)
		o, err := p.nodes[0].Overview(p.t.Context(), "")
		if err != nil || !strings.Contains(o.Rejections(), "invalid API key") || !strings.Contains(o.Rejections(), "suspended") {
			p.t.Errorf("overview: %+v, %v", o, err)
		}
	})
}

// Envoy sends a request in pieces, of which one has the API key or the customer.
func TestCustomerInPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pieces := []policy.Request{paidRequest(0), {Attributes: map[string]string{"tenant": "t0"}}}
		pieces[0].SkipMissing, pieces[1].SkipMissing = true, true
		for tenant, n := range map[string]*Node{"t0": startPaidAPI(t).nodes[0], "": startWithCustomers(t)[0]} {
			changeCustomer(t, n, policy.CustomerChange{ID: "t0", Tier: new("pro")})
			ctx, owner := policy.WithIdentity(t.Context())
			if r := n.CheckTogether(ctx, pieces); !r[1].Decision.Allowed || owner.Tenant != tenant || owner.Tier != "pro" {
				t.Errorf("%+v for %+v", r, owner)
			}
			changeCustomer(t, n, policy.CustomerChange{ID: "t0", Suspended: new(true)})
			time.Sleep(time.Second)
			if r := n.CheckTogether(ctx, pieces); r[1].Decision.DecidedBy != policy.Suspended {
				t.Errorf("suspended: %+v", r)
			}
		}
	})
}

func TestCustomerRecordUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startWithCustomers(t)
		n := nodes[0]
		var ids []string // of a pro customer, a suspended one, one without a record, and one that n has not seen
		for i := 0; len(ids) < 4; i++ {
			if id := fmt.Sprint("c", i); !n.cl.View().Owns(n.cl.PartitionOf(keystore.CustomerID(n.cl, id))) {
				ids = append(ids, id)
			}
		}
		changeCustomer(t, n, policy.CustomerChange{ID: ids[0], Tier: new("pro")}, policy.CustomerChange{ID: ids[1], Suspended: new(true)})
		expect := func(want ...string) {
			t.Helper()
			for i := range want {
				d := check(t, n, policy.Request{Policy: "strict", Key: ids[i]})
				if got := fmt.Sprint(d.Allowed, d.DecidedBy, d.Limit); got != want[i] {
					t.Errorf("customer %d: %s, want %s", i, got, want[i])
				}
			}
		}
		expect("true redis 1000", "false suspended 0", "true redis 10")
		nodes[1].Close()
		nodes[2].Close()
		time.Sleep(9 * time.Minute)
		expect("true redis 1000", "false suspended 0", "true redis 10", "false timeout 0")
		time.Sleep(2 * time.Minute)
		expect(slices.Repeat([]string{"false timeout 0"}, 4)...)
	})
}

func TestConcurrentCustomerChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, ctx := startPaidAPI(t).nodes, t.Context()
		_, made := nodes[0].Customers().GenerateKey(ctx, policy.APIKey{Tenant: "t1", Name: "ci"})
		revoked := policy.HashKey(paidKey(1))
		var wg sync.WaitGroup
		for i, c := range []policy.CustomerChange{{Tier: new("gold")}, {BillingDay: new(3)}, {Suspended: new(true)}} {
			c.ID = "t1"
			wg.Go(func() { changeCustomer(t, nodes[i], c) })
		}
		for i, c := range []policy.APIKeyChange{{User: new("ann")}, {Tier: new("free")}} {
			c.Hash = made.Key.Hash
			wg.Go(func() { nodes[i].Customers().UpdateKeys(ctx, c, policy.APIKeyChange{Hash: revoked, Name: new("x")}) })
		}
		wg.Go(func() { nodes[2].SetAPIKeys(ctx, []policy.APIKey{{Hash: revoked}}) })
		wg.Wait()
		c, err := nodes[0].Customers().Get(ctx, "t1") // t10 and others have this prefix
		if err != nil || c.Tier != "gold" || c.BillingDay != 3 || !c.Suspended || len(c.Keys) != 1 {
			t.Fatalf("%+v, %v", c, err)
		}
		if k := c.Keys[0]; k.User != "ann" || k.Tier != "free" || k.Name != "ci" || k.Hint == "" || k.CreatedAt.IsZero() {
			t.Errorf("key: %+v", k)
		}
		nodes[1].Customers().GenerateKey(WithForce(ctx), policy.APIKey{User: "ann"})
		if page, err := nodes[2].ListAPIKeys(ctx, policy.KeyQuery{User: "ann"}); err != nil || len(page.Keys) != 2 {
			t.Errorf("keys of a user: %+v, %v", page, err)
		}
	})
}

// A cluster that can still be rolled back has all features of the previous release.
func TestCustomersBeforeFinalization(t *testing.T) {
	n := start(t, Config{Policies: policies(t), Unfinalized: true})
	if r := n.Customers().Change(t.Context(), policy.CustomerChange{ID: "acme"}); r[0].Err != nil {
		t.Errorf("record: %+v", r)
	}
	_, r := n.Customers().GenerateKey(t.Context(), policy.APIKey{User: "ann", Name: "ci"})
	if k, _ := n.FindAPIKey(t.Context(), r.Key.Hash); k == nil || k.Name != "ci" || k.Hint == "" || k.CreatedAt.IsZero() {
		t.Errorf("named key: %+v, stored as %+v", r, k)
	}
}

var manyCustomers = flag.Int("customers", 1000, "number of customers in TestManyCustomers, a multiple of 1000")

// TestManyCustomers counts the checks that wait for a lookup. The policy is unlimited, so nothing else
// takes any time.
func TestManyCustomers(t *testing.T) {
	customers := *manyCustomers
	synctest.Test(t, func(t *testing.T) {
		const text = "api_keys: {required: true}\ncustomers: {}\npolicies: {%s: {key: [tenant], unlimited: true}}"
		network := &mem.Network{
			After: func(d time.Duration, f func()) { time.AfterFunc(d, f) },
			Delay: func(_, _ string) time.Duration { return time.Microsecond },
		}
		nodes := startCluster(t, network, 3, func(_ int, c *Config) { c.Policies = set(t, fmt.Sprintf(text, "api")) })
		signUp := func(first, count int) {
			var keys []policy.APIKey
			var records []policy.CustomerChange
			for i := first; i < first+count; i++ {
				keys = append(keys, policy.APIKey{Hash: policy.HashKey(paidKey(i)), Tenant: fmt.Sprint("t", i)})
				records = append(records, policy.CustomerChange{ID: fmt.Sprint("t", i), Tier: new("pro")})
			}
			nodes[1].SetAPIKeys(t.Context(), keys)
			changeCustomer(t, nodes[1], records...)
		}
		lookups := func(count int) (n int) {
			time.Sleep(2 * time.Second)
			for i := range count {
				begun := time.Now()
				if d := check(t, nodes[0], paidRequest(i)); !d.Allowed || d.User.Tier != "pro" {
					t.Fatalf("customer %d: %+v", i, d)
				}
				if time.Since(begun) > 0 {
					n++
				}
			}
			return n
		}
		for first := 0; first < customers; first += 1000 {
			signUp(first, 1000)
		}
		lookups(1) // starts the watch
		cold := lookups(customers)
		warm := lookups(customers)
		if err := nodes[0].SetPolicies(set(t, fmt.Sprintf(text, "renamed")), Source{}); err != nil {
			t.Fatal(err)
		}
		signUp(customers, 100)
		changed := lookups(customers)
		t.Logf("of %d checks, %d wait at first, then %d, and %d after new policies and 100 sign-ups", customers, cold, warm, changed)
		if cold < customers/2 || warm > 0 || changed > customers/40 {
			t.Error("known customers are looked up again")
		}
	})
}

func TestQueuePriorityFollowsCustomerRecord(t *testing.T) {
	const policies = `customers: {attribute: tenant}
tiers: [gold, free]
policies: {api: {key: [], limits: [{rate: 100/s, burst: 10}], max_wait: 10s}}`
	queueing(t, policies, func(t *testing.T, nodes []*Node) {
		changeCustomer(t, nodes[0],
			policy.CustomerChange{ID: "upgraded", Tier: new("gold")}, policy.CustomerChange{ID: "downgraded", Tier: new("free")})
		requests := [2]policy.Request{ofTenant("upgraded", "free"), ofTenant("downgraded", "gold")}
		var served [2]atomic.Int64
		always(2*time.Second, 6, func(i int) {
			if d, _ := nodes[i/2].Wait(t.Context(), requests[i%2]); d.Allowed && d.Waited > 0 {
				served[i%2].Add(1)
			}
		})
		if up, down := served[0].Load(), served[1].Load(); up < 150 || down > 30 {
			t.Errorf("%d requests of the upgraded customer were served, and %d of the downgraded one", up, down)
		}
	})
}

func TestUsageEventsFollowCustomerRecord(t *testing.T) {
	const policies = `customers: {attribute: tenant}
policies: {api: {key: [tenant], limits: [{quota: 10/month}], tiers: {pro: {limits: [{quota: 99/month}]}}, usage: true}}`
	events := metering(t, policies, map[string]string{"acme api requests": "3"}, func(t *testing.T, a, b *Node) {
		changeCustomer(t, a, policy.CustomerChange{ID: "acme", Tier: new("pro")})
		check(t, a, ofTenant("acme", "free"))
		check(t, b, policy.Request{Policy: "api", Key: "acme"})
		r, err := b.Reserve(t.Context(), policy.ReserveRequest{Request: ofTenant("acme", "free"), Begin: true})
		if err == nil {
			_, err = a.Settle(t.Context(), r.ID, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	for _, e := range events {
		if e.Data.Tier != "pro" {
			t.Errorf("%+v, want the tier of the record", e.Data)
		}
	}
}

package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

// searchFor returns the matches as text. Keys that are no customers are in parentheses.
func searchFor(t *testing.T, n *Node, text string) (string, overview.Matches) {
	t.Helper()
	found, err := n.Customers().Search(ctx, text)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, m := range found.Matches {
		name := m.Name
		if !m.Customer {
			name = "(" + name + ")"
		}
		names = append(names, strings.TrimSpace(name+" "+m.APIKey))
	}
	return strings.Join(names, ", "), found
}

func generateKey(t *testing.T, n *Node, k policy.APIKey) string {
	t.Helper()
	secret, r := n.Customers().GenerateKey(WithForce(ctx), k)
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	return secret
}

func TestSearch(t *testing.T) {
	policies := `customers: {attribute: tenant}
attributes: {session: {hash: true}}
api_keys: {keys: [{hash: ` + policy.HashKey("sk-listed").String() + `, tenant: in-the-file}]}
policies:
  api: {key: [tenant], limits: [{rate: 1/h}]}
  routes: {key: [route, tenant], limits: [{rate: 1/h}]}
  login: {key: [ip], limits: [{rate: 1/h}]}
  session: {key: [session], limits: [{rate: 1/h}]}`
	explaining(t, policies, func(t *testing.T, nodes []*Node) {
		n := nodes[0]
		for _, id := range []string{"big-acme", "acme-corp", "ACME", "ΟΔΟΣ", "a.*"} {
			changeCustomer(t, n, policy.CustomerChange{ID: id, Tier: new("pro")})
		}
		for i := range 30 {
			changeCustomer(t, n, policy.CustomerChange{ID: fmt.Sprint("shop-", i), Tier: new("pro")})
		}
		valid := generateKey(t, n, policy.APIKey{Tenant: "acme-corp"})
		expired := generateKey(t, n, policy.APIKey{Tenant: "only-a-key", ExpiresAt: time.Now().Add(time.Second)})
		revoked := generateKey(t, n, policy.APIKey{Tenant: "acme-corp"})
		personal := generateKey(t, n, policy.APIKey{User: "ann"})
		if _, r := n.Customers().RotateKey(ctx, policy.HashKey(revoked), 0); r.Err != nil {
			t.Fatal(r.Err)
		}
		override := policy.KeyLimits{Policy: "routes", Parts: []string{"/export", "only-an-override"}, Text: "{unlimited: true}"}
		if r := n.SetLimits(ctx, []policy.KeyLimits{override}); r[0].Err != nil {
			t.Fatal(r[0].Err)
		}
		for range 2 {
			check(t, nodes[1], policy.Request{Policy: "api", Key: "only-denied"})
			check(t, nodes[2], policy.Request{Policy: "routes", Parts: []string{"/import", "acme-corp"}})
			check(t, nodes[2], policy.Request{Policy: "login", Key: "203.0.113.7"})
			check(t, nodes[2], policy.Request{Policy: "session", Key: "hush"})
		}
		time.Sleep(2 * time.Second)
		hint := valid[:len(valid)-26]
		for _, c := range []struct{ text, want string }{
			{"acme", "ACME, acme-corp, big-acme"},
			{" Acme-Corp ", "acme-corp"},
			{"οδος", "ΟΔΟΣ"},
			{".*", "a.*"},
			{"ONLY", "only-a-key, only-denied, only-an-override"},
			{"the-file", "in-the-file"},
			{"0.113", "(203.0.113.7)"},
			{"pro", ""},
			{"hush", ""},
			{valid, "acme-corp valid"},
			{"Bearer " + valid, "acme-corp valid"},
			{policy.HashKey(valid).String(), "acme-corp valid"},
			{hint, "acme-corp hint"},
			{valid + "x", "acme-corp hint"},
			{"drk_", ""},
			{"sk-listed", "in-the-file valid"},
			{expired, "only-a-key expired"},
			{revoked, "acme-corp revoked"},
			{personal, "(ann) valid"},
		} {
			for _, n := range nodes {
				if got, found := searchFor(t, n, c.text); got != c.want || found.More || found.Incomplete {
					t.Errorf("%s finds %+v for %q, want %q", n.Name(), found, c.text, c.want)
				}
			}
		}
		if got, found := searchFor(t, n, "shop"); len(found.Matches) != 20 || !found.More || !strings.HasSuffix(got, "shop-19") {
			t.Errorf("want the first 20 of 30: %+v", found)
		}
		if _, err := n.Customers().Search(ctx, strings.Repeat(valid, 200)); !errors.Is(err, policy.ErrInvalid) || strings.Contains(err.Error(), hint) {
			t.Errorf("a long text: %v", err)
		}
		if _, err := n.Customers().Erase(ctx, "acme-corp"); err != nil {
			t.Fatal(err)
		}
		if got, _ := searchFor(t, n, "corp"); got != "" {
			t.Errorf("an erased customer is found: %s", got)
		}
		nodes[2].Close()
		synctest.Wait()
		if _, found := searchFor(t, n, "shop"); !found.Incomplete || len(found.Matches) == 0 {
			t.Errorf("without a node: %+v", found)
		}
	})
}

func TestSearchShowsNoHashedAttribute(t *testing.T) {
	const policies = "attributes: {tenant: {hash: true}}\npolicies: {api: {key: [tenant], limits: [{rate: 1/h}]}}"
	explaining(t, policies, func(t *testing.T, nodes []*Node) {
		key := generateKey(t, nodes[0], policy.APIKey{Tenant: "acme"})
		for range 2 {
			check(t, nodes[0], policy.Request{Policy: "api", Key: "acme"})
		}
		for text, want := range map[string]string{"acm": "", key: "() valid", key[:len(key)-1]: ""} {
			if got, _ := searchFor(t, nodes[1], text); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

// BenchmarkSearch searches 100,000 customers, each with a record and an API key.
func BenchmarkSearch(b *testing.B) {
	for _, size := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", size), func(b *testing.B) {
			n := startCluster(b, new(mem.Network), size, func(_ int, c *Config) {
				c.Policies = set(b, "customers: {attribute: tenant}\n"+
					"policies: {api: {key: [tenant], limits: [{quota: 9/month, starts: billing_day}]}}")
			})[0]
			addCustomers(b, n, 100_000)
			for _, c := range [][2]string{{"one", "customer-99999"}, {"all", "CUST"}, {"key", "sk-99999"}} {
				b.Run(c[0], func(b *testing.B) {
					for b.Loop() {
						if found, err := n.Customers().Search(ctx, c[1]); err != nil || len(found.Matches) == 0 || found.Incomplete {
							b.Fatal(found, err)
						}
					}
				})
			}
		})
	}
}

func addCustomers(b *testing.B, n *Node, count int) {
	const batch = 1000
	for first := 0; first < count; first += batch {
		var records []policy.CustomerChange
		var keys []policy.APIKey
		for i := first; i < first+batch; i++ {
			id := fmt.Sprint("Customer-", i)
			records = append(records, policy.CustomerChange{ID: id, BillingDay: new(1)})
			keys = append(keys, policy.APIKey{Hash: policy.HashKey(fmt.Sprint("sk-", i)), Tenant: id})
		}
		for _, r := range n.Customers().Change(ctx, records...) {
			if r.Err != nil {
				b.Fatal(r.Err)
			}
		}
		for _, r := range n.SetAPIKeys(ctx, keys) {
			if r.Err != nil {
				b.Fatal(r.Err)
			}
		}
	}
}

func TestSearchByUser(t *testing.T) {
	const policies = "customers: {attribute: tenant}\npolicies: {api: {key: [tenant], limits: [{rate: 1/h}]}}\n"
	apiKeys := "api_keys: {except: [api], keys: [{hash: " + policy.HashKey("sk-listed").String() + ", tenant: cus_3, user: eve}]}\n"
	for _, isSecret := range []bool{false, true} {
		explaining(t, fmt.Sprintf("%s%sattributes: {user: {hash: %t}}", policies, apiKeys, isSecret), func(t *testing.T, nodes []*Node) {
			generateKey(t, nodes[0], policy.APIKey{Tenant: "cus_1", User: "joann@example.com"})
			generateKey(t, nodes[0], policy.APIKey{Tenant: "cus_2", User: "ann@example.com"})
			for range 2 {
				check(t, nodes[1], policy.Request{Policy: "api", Attributes: attributes{"tenant": "cus_4", "user": "bob"}})
			}
			for text, want := range map[string]string{"Ann@Example.com": "cus_2, cus_1", "joann": "cus_1", "eve": "cus_3", "bob": "cus_4"} {
				if isSecret {
					want = ""
				}
				if got, _ := searchFor(t, nodes[2], text); got != want {
					t.Errorf("%q finds %q, want %q", text, got, want)
				}
			}
		})
	}
}

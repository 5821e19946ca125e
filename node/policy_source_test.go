package node

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

const firstPlans = `policies:
  api: {key: [user], limits: [{quota: 5/month}, {name: wallet, credits: 23}]}
  short: {key: [user], limits: {requests: 9/s}}`

// watchingDaemons starts nodes that guard their files, with usage and an override of ann.
func watchingDaemons(t *testing.T) []*Node {
	nodes := startCluster(t, new(mem.Network), 3, func(_ int, c *Config) {
		c.Policies, c.GuardPolicies = set(t, firstPlans), true
		c.PolicySource = Source{Kind: SourceFile, Name: "p.yaml", Revision: 2}
	})
	override := policy.KeyLimits{Policy: "api", Key: "ann", Text: `{"limits": {"api": "7/month"}}`}
	if err := nodes[0].SetLimits(t.Context(), []policy.KeyLimits{override})[0].Err; err != nil {
		t.Fatal(err)
	}
	check(t, nodes[0], policy.Request{Policy: "api", Key: "ann", Cost: 4})
	return nodes
}

func editFile(t *testing.T, n *Node, text string) error {
	return n.SetPolicies(set(t, text), Source{Kind: SourceFile, Name: "p.yaml", Revision: uint64(time.Now().UnixMilli())})
}

func TestSourcePassesTheGuard(t *testing.T) {
	for _, c := range []struct{ old, new, remedy string }{
		{"api:", "v2:", "formerly: api"},
		{"[{quota", "[{rate: 100/s}, {quota", "name: api"},
		{"credits: 23", "credits: 2", "discard: [api/wallet]"},
		{"api: {key: [user]", "api: {key: [tenant]", "discard: [api]"},
		{"short:", "brief:", ""},
		{"5/month", "4/month", ""},
		{", {name: wallet, credits: 23}", "", "discard: [api/wallet]"},
		{"\n  short: {key: [user], limits: {requests: 9/s}}", "", ""},
		{"policies:\n  api:", "discard: [api]\npolicies:\n  v2:", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := editFile(t, watchingDaemons(t)[1], strings.Replace(firstPlans, c.old, c.new, 1))
			if (c.remedy == "") != (err == nil) || err != nil && !(errors.Is(err, policy.ErrLoss) && strings.Contains(err.Error(), c.remedy)) {
				t.Errorf("%s: got %v, want the remedy %q", c.new, err, c.remedy)
			}
		})
	}
}

func TestRenameKeepsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := watchingDaemons(t)
		for _, n := range nodes {
			err := editFile(t, n, `policies: {v2: {formerly: api, key: [user],
  limits: [{rate: 100/s, name: pace}, {name: plan, formerly: api, quota: 5/month}, {name: purse, formerly: wallet, credits: 23}]}}`)
			if err != nil {
				t.Fatal(err)
			}
		}
		u, err := nodes[2].Usage(t.Context(), policy.Request{Policy: "v2", Key: "ann"})
		if err != nil || u.Limits[1].Limit != "7" || u.Limits[1].Used != "4" || u.Limits[2].Remaining != "19" {
			t.Errorf("got %+v, %v", u, err)
		}
		if d := check(t, nodes[1], policy.Request{Policy: "api", Key: "ann"}); d.Policy != "v2" || d.Remaining != 2 {
			t.Errorf("a caller that uses the former name gets %+v", d)
		}
		page, err := nodes[0].ListLimits(t.Context(), policy.KeyQuery{Policy: "v2"})
		if err != nil || len(page.Keys) != 1 || page.Keys[0].Policy != "v2" {
			t.Errorf("the overrides are %+v, %v", page, err)
		}
	})
}

// What the other nodes admit after the first has accepted a file must not keep them from following.
func TestLateNodeFollowsAnAcceptedEdit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := watchingDaemons(t)
		renamed := strings.Replace(firstPlans, "short:", "brief:", 1)
		err := editFile(t, nodes[0], renamed)
		override := policy.KeyLimits{Policy: "short", Key: "bob", Text: `{"unlimited": true}`}
		err = errors.Join(err, nodes[1].SetLimits(t.Context(), []policy.KeyLimits{override})[0].Err, editFile(t, nodes[1], renamed))
		if err != nil {
			t.Error(err)
		}
	})
}

func TestEditDisplacesRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := watchingDaemons(t)
		withRate := func(rate string) string { return strings.Replace(firstPlans, "9/s", rate, 1) }
		wantRate := func(rate string, source SourceKind) {
			t.Helper()
			for _, n := range nodes {
				if state := n.policySync.State(); !strings.Contains(state.Set.Text(), rate) || state.Source.Kind != source {
					t.Errorf("%s has %s from %v, want %s", n.Name(), state.Set.Text(), state.Source, rate)
				}
			}
		}
		if _, err := nodes[0].Apply(t.Context(), "hotfix", set(t, withRate("50/s")).Text()); err != nil {
			t.Fatal(err)
		}
		if err := editFile(t, nodes[1], firstPlans); err != nil { // it is only read again
			t.Fatal(err)
		}
		if err := editFile(t, nodes[2], "# a comment\n"+strings.Replace(firstPlans, "[user]", `[ "user" ]`, 1)); err != nil {
			t.Fatal(err)
		}
		wantRate("50/s", SourceApplied)
		for i, n := range nodes {
			if err := editFile(t, n, withRate("2/s")); err != nil {
				t.Fatal(err)
			}
			wantRate("2/s", []SourceKind{SourceApplied, SourceApplied, SourceFile}[i])
		}
	})
}

// TestUnfoldedKeysMove: data of cluster version 6 has a bucket for each address of a /64. The former policy
// gives its keys those buckets.
func TestUnfoldedKeysMove(t *testing.T) {
	const text = "policies: {web: {key: [ip], limits: {requests: 10/month}}}\n"
	synctest.Test(t, func(t *testing.T) {
		nodes := startCluster(t, new(mem.Network), 3, func(_ int, c *Config) {
			c.Unfinalized, c.Policies = true, set(t, text+"attributes: {ip: {ipv6: 128}}")
		})
		take := func(n *Node, ip string, cost, remaining int64) {
			t.Helper()
			req := policy.Request{Policy: "web", Attributes: attributes{"ip": ip}, Cost: cost}
			if d := check(t, n, req); !d.Allowed || d.Remaining != remaining {
				t.Errorf("%s: got %+v, want %d to remain", ip, d, remaining)
			}
		}
		override := policy.KeyLimits{Policy: "web", Key: "2001:db8::1", Text: `{"limits": {"requests": "50/month"}}`}
		if err := nodes[0].SetLimits(t.Context(), []policy.KeyLimits{override})[0].Err; err != nil {
			t.Fatal(err)
		}
		take(nodes[0], "2001:db8::1", 20, 30)
		take(nodes[1], "2001:db8::2", 6, 4)
		take(nodes[1], "192.0.2.1", 3, 7)
		apply(t, nodes[0], set(t, text).Text())
		take(nodes[2], "2001:db8::1", 1, 29)
		take(nodes[0], "2001:db8::2", 1, 22)
		take(nodes[1], "2001:db8::1", 1, 21)
		take(nodes[2], "2001:db8::3", 1, 20)
		take(nodes[2], "192.0.2.1", 1, 6)
	})
}

func TestNewClusterHasNoUnfoldedKeys(t *testing.T) {
	if start(t, Config{}).cl.HasUnfoldedKeys() || !start(t, Config{Unfinalized: true}).cl.HasUnfoldedKeys() {
		t.Error("only a cluster that may have older data has unfolded keys")
	}
}

func TestRevokedKeyStaysRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, "api_keys: {}\npolicies: {}"), Ring: ring.Params{Partitions: 3}})
		key := policy.APIKey{Hash: policy.HashKey("leaked"), Tenant: "acme"}
		store := func(k policy.APIKey) error { return n.SetAPIKeys(t.Context(), []policy.APIKey{k})[0].Err }
		if err := errors.Join(store(key), store(policy.APIKey{Hash: key.Hash})); err != nil {
			t.Fatal(err)
		}
		n.keyLimits.PruneRevoked(t.Context(), time.Now().Add(time.Hour))
		if k, err := n.keyLimits.RevokedKey(t.Context(), n.engine.Identity.APIKeyID(key.Hash)); err != nil || k == nil || k.Tenant != "" {
			t.Errorf("the lasting record is %+v, %v", k, err)
		}
		if err := store(key); !errors.Is(err, policy.ErrInvalid) {
			t.Errorf("storing it again: %v", err)
		}
		key.Restore = true
		if err := store(key); err != nil {
			t.Errorf("restoring it: %v", err)
		}
	})
}

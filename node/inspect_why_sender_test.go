package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

const senderPolicies = `policies:
  shared: {when: {route: /shared}, key: [], limits: [{quota: 1/day}]}
  address: {when: {route: /address}, key: [ip], limits: [{quota: 1/day}]}
  tenant: {when: {route: /tenant}, key: [tenant], limits: [{name: hourly, rate: 1/h}]}
  visitor: {when: {route: /visitor}, key: ["user|ip"], limits: [{rate: 60/h, burst: 2}]}
  trap: {when: {route: /trap}, key: [ip], limits: [{rate: 0/s}], block_for: 1h}
`

// withLogs plays something at three nodes that keep denials for a minute, and write their logs into dir.
func withLogs(t *testing.T, policies string, play func(t *testing.T, nodes []*Node, dir string)) {
	dir := t.TempDir()
	var logs [3]*os.File
	for i := range logs {
		var err error
		if logs[i], err = os.Create(filepath.Join(dir, fmt.Sprint("node", i, ".jsonl"))); err != nil {
			t.Fatal(err)
		}
		defer logs[i].Close()
	}
	synctest.Test(t, func(t *testing.T) {
		play(t, startCluster(t, new(mem.Network), len(logs), func(i int, c *Config) {
			c.Policies, c.KeepDenials, c.DenialLog = set(t, policies), time.Minute, logs[i]
			c.Ring.Partitions = 31
		}), dir)
	})
}

func latestReason(t *testing.T, n *Node, name string) Reason {
	t.Helper()
	id, err := n.LatestDenial(ctx, name)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	r, err := n.Why(ctx, id, "")
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return r
}

func TestDenialIsFoundByItsSender(t *testing.T) {
	machine.Sweep(t)
	withLogs(t, senderPolicies, func(t *testing.T, nodes []*Node, _ string) {
		blockAt(t, nodes[0], "203.0.113.0/24", 0)
		var senders []attributes
		ids := make(map[policy.DenialID]attributes)
		for i, route := range []string{"/shared", "/shared", "/address", "/address", "/tenant", "/blocked", "/blocked"} {
			senders = append(senders, attributes{
				"route": route, "user": fmt.Sprint("auth0|", i), "tenant": fmt.Sprint("tenant", i), "tier": fmt.Sprint("tier", i),
				"ip": []string{"192.0.2.1", "2001:db8::1", "192.0.2.3", "192.0.2.3", "192.0.2.4", abuser, abuser}[i],
			})
		}
		for range 4 {
			for _, sender := range senders {
				if d := check(t, nodes[1], policy.Request{Attributes: sender}); !d.Allowed {
					ids[d.Denial] = sender
				}
			}
			time.Sleep(1100 * time.Millisecond)
		}
		for _, fromLog := range []bool{false, true} {
			describes := func(r Reason, a attributes) bool {
				return r.User == a["user"] && r.Tenant == a["tenant"] && r.Tier == a["tier"] && r.Address == a["ip"] &&
					r.Route == a["route"] && r.FromLog == fromLog && !strings.Contains(r.Summary(), "failure")
			}
			for id, sender := range ids {
				if r, err := nodes[0].Why(ctx, id, ""); err != nil || !describes(r, sender) {
					t.Errorf("%v: %+v, %v", sender, r, err)
				}
				own, err := nodes[0].Why(ctx, id, sender["tenant"])
				if (err == nil) != (sender["ip"] != abuser) || own.AskedAt != "" || (own.Policy != "") != (sender["route"] == "/tenant") {
					t.Errorf("the tenant of %v sees %+v, %v", sender, own, err)
				}
				if _, err := nodes[0].Why(ctx, id, "stranger"); !errors.Is(err, ErrUnknownDenial) {
					t.Error(err)
				}
			}
			for _, sender := range senders {
				for _, name := range []string{"user", "tenant", "tier"} {
					if r := latestReason(t, nodes[2], sender[name]); !describes(r, sender) {
						t.Errorf("%s finds %+v", sender[name], r)
					}
				}
			}
			if r := latestReason(t, nodes[2], "2001:DB8:0::1"); !describes(r, senders[1]) {
				t.Errorf("%+v", r)
			}
			if !fromLog {
				o, _ := nodes[0].Overview(ctx, "")
				if text, _ := json.Marshal(o.Keys); !strings.Contains(string(text), abuser) || !strings.Contains(string(text), "192.0.2.4") {
					t.Errorf("the rankings lack addresses: %s", text)
				}
				time.Sleep(3 * time.Minute)
			}
		}
	})
}

func TestSecretSenderIsFoundButNotShown(t *testing.T) {
	machine.Sweep(t)
	const secrets = "attributes: {ip: {hash: true}, user: {hash: true}}\n"
	withLogs(t, secrets+senderPolicies, func(t *testing.T, nodes []*Node, dir string) {
		blockAt(t, nodes[0], "203.0.113.0/24", 0)
		for _, ip := range []string{"192.0.2.7", abuser} {
			for range 2 {
				check(t, nodes[0], policy.Request{Attributes: attributes{"route": "/tenant", "tenant": "acme", "user": "hush", "ip": ip}})
			}
			if text := fmt.Sprintf("%+v", latestReason(t, nodes[1], ip)); strings.Contains(text, ip) || strings.Contains(text, "hush") {
				t.Error(text)
			}
		}
		time.Sleep(2 * time.Minute)
		log, _ := os.ReadFile(filepath.Join(dir, "node0.jsonl"))
		if text := string(log); strings.Count(text, "\n") != 2 || strings.Contains(text, ".7\"") || strings.Contains(text, "hush") {
			t.Error(text)
		}
	})
}

func TestBlockedRequestIsNamedByItsAPIKey(t *testing.T) {
	keys := fmt.Sprintf("api_keys: {keys: [{hash: %s, user: ann, tenant: acme}]}\n", policy.HashKey("right"))
	explaining(t, keys+senderPolicies, func(t *testing.T, nodes []*Node) {
		blockAt(t, nodes[0], abuser+"/32", 0)
		for _, key := range []string{"right", "wrong", ""} {
			check(t, nodes[0], policy.Request{Attributes: attributes{"api_key": key, "user": "claimed", "ip": abuser}})
		}
		if r := latestReason(t, nodes[1], "ann"); r.Block == "" || r.Customer != "acme" {
			t.Errorf("%+v", r)
		}
		if c, err := nodes[1].Customers().Get(ctx, "acme"); err != nil || len(c.Denials) != 1 {
			t.Errorf("%+v, %v", c.Denials, err)
		}
		if _, err := nodes[1].LatestDenial(ctx, "claimed"); err == nil || !strings.Contains(err.Error(), "--denial-log") {
			t.Error(err)
		}
	})
}

func TestAddressNamesVisitor(t *testing.T) {
	explaining(t, senderPolicies, func(t *testing.T, nodes []*Node) {
		visit := policy.Request{Attributes: attributes{"route": "/visitor", "ip": "2001:db8::7"}}
		for range 3 {
			check(t, nodes[0], visit)
		}
		r := latestReason(t, nodes[1], "2001:db8::7")
		u, err := nodes[1].Usage(ctx, policy.Request{Policy: "visitor", Key: r.Key})
		if err != nil || u.Limits[0].Used != "2" || r.Reset == "" || r.Raise != "" {
			t.Fatalf("%+v, %+v, %v", r, u, err)
		}
		if wait := time.Until(u.Limits[0].RetryAt); wait.Round(10*time.Second) != time.Minute {
			t.Errorf("the limit admits again in %v", wait)
		}
		if res, err := nodes[2].Reset(ctx, policy.ResetRequest{Policy: "visitor", Key: r.Key}); !res.Cleared || !check(t, nodes[0], visit).Allowed {
			t.Errorf("%+v, %v", res, err)
		}
	})
}

func TestTrapBansAndSimulationDoesNot(t *testing.T) {
	explaining(t, senderPolicies, func(t *testing.T, nodes []*Node) {
		req := policy.Request{Attributes: attributes{"route": "/trap", "ip": abuser}, CheckOnly: true, Simulated: true}
		d := check(t, nodes[0], req)
		if _, err := nodes[1].LatestDenial(ctx, abuser); d.Allowed || d.Denial.String() != "" || err == nil {
			t.Errorf("%+v, %v", d, err)
		}
		req.CheckOnly, req.Simulated = false, false
		d = check(t, nodes[0], req)
		if u, err := nodes[1].Usage(ctx, policy.Request{Policy: "trap", Key: abuser}); u.BannedUntil.IsZero() || d.Refusal != policy.Banned {
			t.Errorf("%+v, %+v, %v", d, u, err)
		}
	})
}

func TestSimulationAppliesNoLimits(t *testing.T) {
	const policies = "policies: {api: {key: [user], limits: [{rate: 2/h}], tiers: {pro: {limits: [{rate: 100/s}]}}}}"
	explaining(t, policies, func(t *testing.T, nodes []*Node) {
		req := policy.Request{Attributes: attributes{"user": "ann"}, Cost: 2}
		check(t, nodes[0], req)
		for _, n := range nodes {
			if d := check(t, n, policy.Request{Attributes: attributes{"user": "ann", "tier": "pro"}, CheckOnly: true, Simulated: true}); !d.Allowed {
				t.Errorf("%+v", d)
			}
		}
		time.Sleep(time.Minute)
		if d := check(t, nodes[0], req); d.Allowed {
			t.Errorf("the key has refilled at the rate of the other tier: %+v", d)
		}
	})
}

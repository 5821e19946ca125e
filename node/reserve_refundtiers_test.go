package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

const refundTiersText = `api_keys: {required: true}
customers: {}
policies:
  api:
    key: [tenant]
    limits: [{name: quota, quota: 100/month}]
    tiers:
      pro: {limits: {quota: {quota: 200/month}}}
      trial: {limits: {quota: {quota: 100/day}}}
      staff: {unlimited: true}
`

// Each customer spends 10, is edited, spends 30, and gets the first request refunded.
func TestRefundAcrossEdits(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		nodes := togetherCluster(t, 3, set(t, refundTiersText), time.Millisecond)
		time.Sleep(5 * time.Second) // until the cluster has chosen its version
		customers := nodes[0].Customers()
		for tenant, c := range map[string]struct {
			keyTier, tier string
			records       []policy.CustomerChange
			keys          []policy.APIKeyChange
			left          int64
		}{
			"new key":           {left: 70},
			"same tier":         {tier: "pro", records: []policy.CustomerChange{{Tier: new("pro")}}, left: 170},
			"first record":      {records: []policy.CustomerChange{{Tier: new("pro")}}, left: 170},
			"resumed":           {records: []policy.CustomerChange{{Suspended: new(true)}, {Suspended: new(false)}}, left: 70},
			"renamed key":       {keys: []policy.APIKeyChange{{Name: new("ci")}}, left: 70},
			"upgraded key":      {keys: []policy.APIKeyChange{{Tier: new("pro")}}, left: 170},
			"was unlimited":     {tier: "staff", records: []policy.CustomerChange{{Tier: new("pro")}, {}}, left: 170},
			"key was unlimited": {keyTier: "staff", keys: []policy.APIKeyChange{{Tier: new("pro")}, {Name: new("ci")}}, left: 170},
			"record over key":   {keyTier: "staff", records: []policy.CustomerChange{{Tier: new("pro")}}, left: 170},
			"removed record":    {tier: "staff", records: []policy.CustomerChange{{Remove: true}}, left: 70},
		} {
			if c.tier != "" {
				customers.Change(t.Context(), policy.CustomerChange{ID: tenant, Tier: &c.tier})
			}
			secret := issueKey(t, nodes[0], policy.APIKey{Tenant: tenant, Tier: c.keyTier})
			req := policy.Request{Policy: "api", Attributes: attributes{"api_key": secret}, Cost: 10}
			checked := time.Now()
			check(t, nodes[1], req)
			for _, change := range c.records {
				change.ID = tenant
				if r := customers.Change(t.Context(), change)[0]; r.Err != nil {
					t.Fatal(tenant, r.Err)
				}
			}
			for _, change := range c.keys {
				change.Hash = policy.HashKey(secret)
				if r := customers.UpdateKeys(t.Context(), change)[0]; r.Err != nil {
					t.Fatal(tenant, r.Err)
				}
			}
			time.Sleep(2 * time.Second)
			check(t, nodes[1], policy.Request{Policy: "api", Attributes: req.Attributes, Cost: 30})
			req.Refund = true
			req.Ago = time.Since(checked)
			if d := check(t, nodes[2], req); d.Remaining != c.left {
				t.Errorf("%s: %d left, want %d", tenant, d.Remaining, c.left)
			}
		}
	})
}

func TestRefundsReachFormerWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := togetherCluster(t, 1, set(t, refundTiersText), time.Millisecond)[0]
		time.Sleep(5 * time.Second)
		monthly := attributes{"api_key": issueKey(t, n, policy.APIKey{Tenant: "acme"})}
		daily := attributes{"api_key": issueKey(t, n, policy.APIKey{Tenant: "acme", Tier: "trial"})}
		check(t, n, policy.Request{Policy: "api", Attributes: monthly})
		for range 3 {
			check(t, n, policy.Request{Policy: "api", Attributes: daily, Cost: 90})
			time.Sleep(time.Second)
			check(t, n, policy.Request{Policy: "api", Attributes: daily, Cost: 90, Refund: true, Ago: time.Second})
		}
		if d := check(t, n, policy.Request{Policy: "api", Attributes: monthly}); d.Remaining != 98 {
			t.Errorf("after two requests that were not refunded: %+v", d)
		}
	})
}

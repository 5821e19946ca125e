package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

// TestTierInheritsOnceFinalized also checks that the key keeps its usage.
func TestTierInheritsOnceFinalized(t *testing.T) {
	const text = `policies: {api: {key: [user], consistency: direct,
  limits: [{name: writes, quota: 2/month, overage: 50%, when: {method: POST}}],
  tiers: {pro: {limits: [{name: writes, quota: 4/month}]}}}}`
	synctest.Test(t, func(t *testing.T) {
		nodes := startCluster(t, new(mem.Network), 3, func(_ int, c *Config) { c.Unfinalized, c.Policies = true, set(t, text) })
		expect := func(method string, want int) {
			t.Helper()
			admitted := 0
			for i := range 9 {
				req := policy.Request{Policy: "api", Attributes: attributes{"user": "ann", "tier": "pro", "method": method}}
				if check(t, nodes[i%len(nodes)], req).Allowed {
					admitted++
				}
			}
			if admitted != want {
				t.Errorf("%d of 9 %s requests are admitted, want %d", admitted, method, want)
			}
		}
		expect("GET", 4)
		if _, err := nodes[0].FinalizeUpgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		expect("GET", 9)
		expect("POST", 2)
	})
}

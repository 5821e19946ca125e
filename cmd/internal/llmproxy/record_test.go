package llmproxy

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestProxyFollowsCustomerRecords(t *testing.T) {
	r := newRig(t, `customers: {}
policies: {chat: {key: [tenant], limits: {requests: 1/h}, tiers: {pro: {limits: {requests: 2/h}}}}}`,
		func(c *Config) { c.ApplyRecord = c.Keys.(spiedNode).Customers().Identify }, trusting("127.0.0.1/32"))
	r.setKey("unpaid", policy.APIKey{Tenant: "debtor"})
	for _, res := range r.node.Customers().Change(t.Context(),
		policy.CustomerChange{ID: "acme", Tier: new("pro")}, policy.CustomerChange{ID: "debtor", Suspended: new(true)}) {
		r.must(res.Err)
	}
	for _, status := range []int{200, 200, 429} {
		r.expect(status, "POST "+chatPath, asAnn)
	}
	r.expect(403, "POST "+chatPath, "Authorization: Bearer unpaid")
	r.expect(403, "GET /ai/v1/models", "Authorization: Bearer unpaid")
	r.expect(403, "POST "+chatPath, "X-Tenant: debtor")
}

package node

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// A million tokens are reserved at a price of 2. The budget and the bill must both show that.
func TestBudgetAndBillKeepRequestedPrice(t *testing.T) {
	machine.Sweep(t)
	const budget = ", default: {out: 50}}\npolicies: {chat: {key: [user], limits: {price: 900/month}, usage: {units: [price]}}}"
	for name, c := range map[string]struct{ prices, edited, model, answered string }{
		"inner pattern": {`"m-*-mini": {out: 2}, "m-*": {out: 9}`, "", "m-4-mini", "m-4-mini-2026-01-15"},
		"suffix":        {`"*-mini": {out: 2}, "m*": {out: 9}`, "", "m-4-mini", "m-4-mini-2026-01-15"},
		"alias":         {`m-4-latest: {out: 2}, "m-*": {out: 9}`, "", "m-4-latest", "m-4-20260115"},
		"raised":        {`m: {out: 2}`, `m: {out: 20}`, "m", ""},
		"removed":       {`m: {out: 2}`, `other: {out: 2}`, "m", "m"},
	} {
		t.Run(name, func(t *testing.T) {
			metering(t, "prices: {"+c.prices+budget, map[string]string{"ann chat price": "2.000000000"}, func(t *testing.T, a, b *Node) {
				req := policy.Request{Policy: "chat", Attributes: attributes{"user": "ann", "model": c.model}}
				used := map[string]int64{"out": 1e6}
				r := reserve(t, a, policy.ReserveRequest{Request: req, Known: used})
				if c.edited != "" {
					if _, err := b.Apply(ctx, "edited", set(t, "prices: {"+c.edited+budget).Text()); err != nil {
						t.Fatal(err)
					}
				}
				if _, err := b.Settle(policy.WithServed(ctx, policy.Served{Model: c.answered}), r.ID, used); err != nil {
					t.Fatal(err)
				}
				if u, err := a.Usage(ctx, req); err != nil || u.Limits[0].Used != "2" {
					t.Errorf("%+v, %v", u, err)
				}
			})
		})
	}
}

func TestLateChargeIsBilledBesideDenial(t *testing.T) {
	const policies = `units: [out]
policies:
  budget: {key: [user], cost: {after: true}, limits: {out: 1M/month}, usage: {units: [out]}}
  api: {key: [user], limits: [{quota: 1/month}]}`
	metering(t, policies, map[string]string{"ann budget out": "500"}, func(t *testing.T, a, b *Node) {
		req := policy.Request{Attributes: attributes{"user": "ann"}, Costs: map[string]int64{"out": 100}}
		check(t, a, req)
		check(t, b, req)
		a.CheckBatch(ctx, []policy.Request{req})
		a.CheckTogether(ctx, []policy.Request{req})
		req.ID = "call-5"
		check(t, a, req)
		check(t, b, req)
		if u, err := a.Usage(ctx, policy.Request{Policy: "budget", Key: "ann"}); err != nil || u.Limits[0].Used != "500" {
			t.Errorf("%+v, %v", u, err)
		}
	})
}

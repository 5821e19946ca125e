package node_test

import (
	"errors"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

func TestPaymentMayPrecedeTheFirstKey(t *testing.T) {
	const file = `{version: 1, api_keys: {required: true}, customers: {attribute: tenant},
  policies: {wallet: {key: [tenant], limits: [{credits: 0}]}}}`
	inShopWith(t, file, func(t *testing.T, s *shop) {
		_, r := s.Customers().GenerateKey(t.Context(), policy.APIKey{Tenant: "acme"})
		s.must(r.Err)
		for _, tenant := range []string{"globex", "Acme"} {
			_, err := s.AddCredits(t.Context(), policy.TopUp{Policy: "wallet", Key: tenant, Amount: "20", ID: "pay_1"})
			s.must(err)
			secret, r := s.Customers().GenerateKey(t.Context(), policy.APIKey{Tenant: tenant})
			s.must(r.Err)
			d, err := s.Check(t.Context(), policy.Request{Attributes: map[string]string{"api_key": secret}})
			if err != nil || !d.Allowed || d.Remaining != 19 {
				t.Errorf("%s: got %+v, %v", tenant, d, err)
			}
		}
	})
}

func TestNewKeyNeedsItsOwner(t *testing.T) {
	const limits = ", limits: [{rate: 9/s}]}"
	for file, isRefused := range map[string]bool{
		"customers: {attribute: tenant}, policies: {a: {key: [user]" + limits + "}":                           true,
		"policies: {a: {key: [tenant]" + limits + ", b: {when: {tenant: acme}, key: []" + limits + "}":        true,
		"customers: {attribute: user}, policies: {a: {key: [user]" + limits + "}":                             false,
		"policies: {a: {when: {tenant: present}, key: [tenant]" + limits + ", b: {key: [user]" + limits + "}": false,
		`policies: {a: {key: ["tenant|user"]` + limits + "}":                                                  false,
		"policies: {}": false,
	} {
		inShopWith(t, "{version: 1, api_keys: {}, "+file+"}", func(t *testing.T, s *shop) {
			k := policy.APIKey{User: "ann"}
			if _, r := s.Customers().GenerateKey(t.Context(), k); errors.Is(r.Err, policy.ErrInvalid) != isRefused {
				t.Errorf("%s: got %v", file, r.Err)
			}
			_, r := s.Customers().GenerateKey(node.WithForce(t.Context()), k)
			s.must(r.Err)
			_, r = s.Customers().RotateKey(t.Context(), r.Key.Hash, 0)
			s.must(r.Err)
			k.Hash = policy.HashKey("issued elsewhere")
			s.must(s.SetAPIKeys(t.Context(), []policy.APIKey{k})[0].Err)
		})
	}
}

func TestRotationKeepsQuotasAndCredits(t *testing.T) {
	for text, isRefused := range map[string]bool{
		"key: [api_key], limits: [{credits: 0}]":                                          true,
		`key: ["user|api_key"], limits: [{quota: 5/month}]`:                               true,
		"key: [api_key], limits: [{rate: 5/s}], tiers: {pro: {limits: [{quota: 5/day}]}}": true,
		"key: [api_key], limits: [{rate: 5/h}]":                                           false,
		`key: ["tenant|api_key"], limits: [{quota: 5/month}]`:                             false,
	} {
		inShopWith(t, "{version: 1, api_keys: {}, policies: {a: {"+text+"}}}", func(t *testing.T, s *shop) {
			generate := func() policy.KeyHash {
				_, r := s.Customers().GenerateKey(t.Context(), policy.APIKey{Tenant: "acme"})
				s.must(r.Err)
				return r.Key.Hash
			}
			if _, r := s.Customers().RotateKey(t.Context(), generate(), 0); errors.Is(r.Err, policy.ErrInvalid) != isRefused {
				t.Errorf("%s: got %v", text, r.Err)
			}
			_, r := s.Customers().RotateKey(node.WithForce(t.Context()), generate(), 0)
			s.must(r.Err)
			s.must(s.SetAPIKeys(t.Context(), []policy.APIKey{{Hash: generate()}})[0].Err)
		})
	}
}

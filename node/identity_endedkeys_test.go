package node

import (
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

const endedKeysText = `api_keys: {required: true}
customers: {}
policies:
  api: {when: {route: /api}, key: [tenant], limits: {requests: 100/year}}
  late: {when: {route: /late}, key: [tenant], cost: {after: true}, limits: {tokens: 100/year}}
  login: {when: {route: /login}, key: [user], limits: {requests: 5/h}}
`

// issueKey returns a new API key with the settings of k.
func issueKey(t *testing.T, n *Node, k policy.APIKey) string {
	t.Helper()
	secret, r := n.Customers().GenerateKey(t.Context(), k)
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	return secret
}

func refundWithKey(t *testing.T, n *Node, secret string) (policy.Decision, error) {
	req := policy.Request{Policy: "api", Attributes: attributes{"api_key": secret}, Refund: true, Ago: time.Second}
	return n.Check(t.Context(), req)
}

func TestFinishWithEndedKey(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		nodes := togetherCluster(t, 3, set(t, endedKeysText), time.Millisecond)
		time.Sleep(5 * time.Second) // until the cluster has chosen its version
		customers := nodes[0].Customers()
		for tenant, end := range map[string]func(secret string){
			"revoked": func(secret string) { setKey(t, nodes[1], secret, "") },
			"expired": func(secret string) { customers.RotateKey(t.Context(), policy.HashKey(secret), time.Millisecond) },
			"suspended": func(string) {
				customers.Change(t.Context(), policy.CustomerChange{ID: "suspended", Suspended: new(true)})
			},
		} {
			secret := issueKey(t, nodes[0], policy.APIKey{Tenant: tenant})
			check(t, nodes[0], policy.Request{Policy: "api", Attributes: attributes{"api_key": secret}, Cost: 10})
			end(secret)
			time.Sleep(time.Second)
			late, token := attributes{"api_key": secret, "route": "/late"}, map[string]int64{"tokens": 1}
			for i, n := range nodes {
				for _, req := range []policy.Request{
					{Attributes: late}, {Attributes: late, Costs: token, MaxWait: time.Second},
					{Attributes: late, Costs: token, CheckOnly: true}, {Attributes: late, Costs: token, Phase: policy.Admission},
					{Policy: "api", Attributes: late, Cost: 2},
				} {
					if d := check(t, n, req); d.Allowed {
						t.Errorf("%s: %+v has started something new", tenant, req)
					}
				}
				reserve := policy.ReserveRequest{Request: policy.Request{Attributes: late, Costs: token}}
				if r, err := n.Reserve(t.Context(), reserve); r.Allowed {
					t.Errorf("%s: a reservation: %+v, %v", tenant, r, err)
				}
				if d, err := refundWithKey(t, n, secret); err != nil || d.Remaining != int64(91+i) {
					t.Errorf("%s: a refund: %+v, %v", tenant, d, err)
				}
				n.CheckTogether(t.Context(), []policy.Request{ // as from Envoy
					{Attributes: attributes{"api_key": secret}, Costs: token, Phase: policy.Completion, SkipMissing: true},
					{Attributes: attributes{"route": "/late"}, Costs: token, Phase: policy.Completion, SkipMissing: true},
				})
				check(t, n, policy.Request{Attributes: late, Costs: token})
				if d := check(t, n, policy.Request{Policy: "late", Attributes: late, Costs: token}); d.Remaining != int64(97-3*i) {
					t.Errorf("%s: after three late charges at each of %d nodes: %+v", tenant, i+1, d)
				}
			}
			if _, err := customers.Erase(t.Context(), tenant); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if _, err := refundWithKey(t, nodes[2], secret); !errors.Is(err, policy.ErrInvalid) {
				t.Errorf("%s: a refund after the erasure: %v", tenant, err)
			}
		}
	})
}

// TestEndedKeys checks how long the owner of a revoked key is remembered.
func TestEndedKeys(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, endedKeysText)})
		old := issueKey(t, n, policy.APIKey{Tenant: "acme", ExpiresAt: time.Now().Add(time.Minute - 24*time.Hour)})
		recent := issueKey(t, n, policy.APIKey{Tenant: "acme"})
		setKey(t, n, old, "")
		setKey(t, n, recent, "")
		for _, want := range []error{nil, policy.ErrInvalid} {
			if _, err := refundWithKey(t, n, old); !errors.Is(err, want) {
				t.Errorf("at %v: %v, want %v", time.Now(), err, want)
			}
			time.Sleep(time.Minute)
		}
		time.Sleep(time.Hour)
		for secret, kept := range map[string]bool{old: false, recent: true} {
			k, err := n.keyLimits.RevokedKey(t.Context(), n.engine.Identity.APIKeyID(policy.HashKey(secret)))
			if err != nil || k == nil || (k.Tenant+k.User != "") != kept {
				t.Errorf("stored: %+v, %v, want its owner kept: %v", k, err, kept)
			}
		}
		keys, _ := n.ListAPIKeys(t.Context(), policy.KeyQuery{})
		overrides, _ := n.ListLimits(t.Context(), policy.KeyQuery{})
		if len(keys.Keys)+len(overrides.Keys) > 0 {
			t.Errorf("a revoked key is listed: %+v, %+v", keys, overrides)
		}
	})
}

func TestRotateKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, endedKeysText)})
		want := policy.APIKey{
			User: "ann", Tenant: "acme", Tier: "pro", Name: "ci", ExpiresAt: time.Now().Add(time.Hour).UTC(),
			Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")},
		}
		old := issueKey(t, n, want)
		next, r := n.Customers().RotateKey(t.Context(), policy.HashKey(old), 5*time.Second)
		want.Hash = policy.HashKey(next)
		want.Hint = r.Key.Hint
		want.CreatedAt = r.Key.CreatedAt
		if r.Err != nil || !reflect.DeepEqual(r.Key, want) {
			t.Fatalf("got %+v, want %+v", r, want)
		}
		works := func(secret string) bool {
			return check(t, n, policy.Request{Policy: "api", Attributes: attributes{"api_key": secret, "ip": "192.0.2.1"}}).Allowed
		}
		for _, inGrace := range []bool{true, false} {
			if works(old) != inGrace || !works(next) {
				t.Errorf("within the grace period: %v; the old key works: %v, the new one: %v", inGrace, works(old), works(next))
			}
			time.Sleep(5 * time.Second)
		}
		for secret, want := range map[string]error{old: policy.ErrInvalid, "unknown": policy.ErrUnknownAPIKey} {
			if _, r := n.Customers().RotateKey(t.Context(), policy.HashKey(secret), 0); !errors.Is(r.Err, want) {
				t.Errorf("got %v, want %v", r.Err, want)
			}
		}
	})
}

func TestActingReachesOnlyTheCustomer(t *testing.T) {
	n := start(t, Config{Policies: set(t, endedKeysText)})
	for id, req := range map[string]policy.Request{
		"":               {Policy: "api"},
		"no policy":      {},
		"another key":    {Policy: "api", Key: "acme"},
		"another tenant": {Policy: "api", Attributes: attributes{"tenant": "acme"}},
		"a login limit":  {Policy: "login", Attributes: attributes{"user": "ann"}},
	} {
		if _, err := n.Customers().Refund(t.Context(), id, req); !errors.Is(err, policy.ErrInvalid) {
			t.Errorf("%q: %v, want ErrInvalid", id, err)
		}
	}
}

func TestRepeatedRotationKeepsTheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, endedKeysText)})
		for _, expiry := range []time.Time{{}, time.Now().Add(1000 * time.Hour)} {
			hash := policy.HashKey(issueKey(t, n, policy.APIKey{Tenant: "expires soon", ExpiresAt: expiry}))
			rotate := func(grace time.Duration, want time.Time) {
				t.Helper()
				if _, r := n.Customers().RotateKey(t.Context(), hash, grace); r.Err != nil || !r.Key.ExpiresAt.Equal(want) {
					t.Errorf("got %+v, want the expiry %v", r, want)
				}
			}
			end := time.Now().Add(time.Hour)
			for range 3 {
				rotate(time.Hour, expiry)
				time.Sleep(time.Second)
			}
			old := n.Customers().UpdateKeys(t.Context(), policy.APIKeyChange{Hash: hash, Name: new("old")})[0].Key
			if !old.ExpiresAt.Equal(end) {
				t.Errorf("the grace period ends at %v, want %v", old.ExpiresAt, end)
			}
			n.SetAPIKeys(t.Context(), []policy.APIKey{old})
			rotate(time.Minute, expiry)
			n.Customers().UpdateKeys(t.Context(), policy.APIKeyChange{Hash: hash, ExpiresAt: &end})
			rotate(0, end)
		}
	})
}

func TestRefundByIDIsAudited(t *testing.T) {
	n := start(t, Config{Policies: set(t, endedKeysText)})
	refunds := func() []AuditRecord {
		all := n.Audit(t.Context(), time.Time{}, 100).Records
		return slices.DeleteFunc(all, func(r AuditRecord) bool { return r.Action != "customer.refund" })
	}
	req := policy.Request{Policy: "api", Cost: 30, ID: "job"}
	_, charged := n.Customers().Charge(t.Context(), "acme", req)
	_, refunded := n.Customers().Refund(t.Context(), "acme", req)
	got := refunds()
	if len(got) != 1 || got[0].Key[0] != "acme" || got[0].Outcome != "done" || got[0].After != `refund of cost 30, request "job"` {
		t.Fatalf("got %+v: %v, %v", got, charged, refunded)
	}
	if _, err := n.Customers().Erase(t.Context(), "acme"); err != nil || refunds()[0].Key != nil {
		t.Errorf("after erasure: %+v, %v", refunds(), err)
	}
}

func TestRotationRecordsFirstHash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, Config{Policies: policies(t)})
		_, r := s.Customers().GenerateKey(WithForce(t.Context()), policy.APIKey{Tier: "free"})
		secret, _ := s.Customers().RotateKey(t.Context(), r.Key.Hash, 0)
		if k, _ := s.VerifyAPIKey(t.Context(), secret); k == nil || k.FirstHash == nil || *k.FirstHash != r.Key.Hash {
			t.Errorf("got %+v", k)
		}
	})
}

package node

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

const countedText = `
attributes: {token: {hash: true}}
policies:
  api: {key: [user], with: [tenants], limits: [{rate: 1/d, burst: 10}, {name: tried, rate: 1/d, burst: 5, shadow: true}]}
  tenants: {key: [tenant], limits: [{rate: 1/d, burst: 100}]}
  apps: {key: [tenant, user], limits: [{rate: 1/d, burst: 10}]}
  either: {key: ["device|user|token"], limits: [{rate: 1/d, burst: 10}]}
`

// TestForgetCounts: a customer who is forgotten has full limits at all nodes at once, in shadow mode too, and those that requests bring. What others have
// taken, and what is counted of his tenant, stays.
func TestForgetCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := togetherCluster(t, 3, set(t, countedText), time.Millisecond)
		own := &bucket.Limit{Count: 1, Per: time.Hour * 24, Burst: 10}
		request := func(name, user string) policy.Request {
			if name == "free" { // no policy has that name
				return policy.Request{Policy: name, Key: user, Limit: own}
			}
			return policy.Request{Policy: name, Attributes: map[string]string{"user": user, "tenant": "acme"}}
		}
		take := func() {
			for i, user := range []string{"ann", "bob"} {
				for _, name := range []string{"api", "apps", "either", "free"} {
					r := request(name, user)
					r.Cost = 4
					check(t, nodes[i], r)
				}
			}
		}
		left := func(r policy.Request, want int64) {
			t.Helper()
			r.CheckOnly = true
			for _, n := range nodes {
				if d := check(t, n, r); d.Remaining != want || d.Degraded {
					t.Errorf("%+v at %s: %+v, want %d left", r, n.Name(), d, want)
				}
			}
		}
		forget := func(of KeyToForget, counted int) ForgottenKeys {
			t.Helper()
			f, err := nodes[1].ForgetKey(t.Context(), of)
			had := 0
			for _, k := range f.Keys {
				if k.Counted {
					had++
				}
			}
			if err != nil || had != counted {
				t.Errorf("%+v: %+v, %v, want counts of %d keys", of, f, err, counted)
			}
			return f
		}
		take()
		ann := KeyToForget{Attribute: "user", Value: "ann", DryRun: true}
		forget(ann, 2)
		left(request("api", "ann"), 6)
		ann.DryRun, ann.KeepCounts = false, true
		if f := forget(ann, 0); !strings.Contains(strings.Join(f.Stays, "\n"), "the key's counts, which are stored under its hash") {
			t.Errorf("%q", f.Stays)
		}
		left(request("api", "ann"), 6)
		ann.KeepCounts = false
		if f := forget(ann, 2); !strings.Contains(strings.Join(f.Stays, "\n"), "the counts of policy apps") {
			t.Errorf("%q does not say what can't be found", f.Stays)
		}
		for name, want := range map[string]int64{"api": 10, "apps": 6, "either": 10, "free": 6} {
			left(request(name, "ann"), want)
			left(request(name, "bob"), 6)
		}
		left(policy.Request{Policy: "tenants", Key: "acme"}, 92)
		r := request("api", "ann")
		r.Cost = 4
		if d := check(t, nodes[0], r); d.ShadowDenied {
			t.Errorf("%+v: the limit in shadow mode still counts what was", d)
		}
		forget(KeyToForget{Policy: "apps", Parts: []string{"acme", "ann"}}, 1)
		left(request("apps", "ann"), 10)
		forget(KeyToForget{Policy: "free", Parts: []string{"ann"}}, 1)
		left(request("free", "ann"), 10)
		secret := policy.Request{Policy: "either", Attributes: map[string]string{"token": "sesame"}}
		check(t, nodes[0], secret)
		if f := forget(KeyToForget{Attribute: "token", Value: "sesame"}, 1); strings.Contains(asText(t, f), "sesame") {
			t.Errorf("%+v has a secret", f)
		}
		left(secret, 10)
	})
}

// TestForgetStrict: Redis forgets a key in all its shards, and no node spends or denies by what it knew of it.
func TestForgetStrict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, _ := strictCluster(t, 3)
		for _, c := range []struct {
			policy string
			most   int64
		}{{"spend", 1000}, {"tried", 20}, {"chunks", 1000}, {"shut", 10}} {
			req := policy.Request{Policy: c.policy, Parts: []string{"ann"}}
			for i := range 3 * c.most / 5 { // more than half, and then more than there is
				req.Cost = 5
				check(t, nodes[i%3], req)
			}
			f, err := nodes[0].ForgetKey(t.Context(), KeyToForget{Policy: c.policy, Parts: req.Parts})
			if err != nil || len(f.Keys) != 1 || !f.Keys[0].Counted || f.Keys[0].Error != "" {
				t.Errorf("%s: %+v, %v", c.policy, f, err)
			}
			admitted := int64(0)
			for i := range 2 * c.most {
				req.Cost = 1
				if check(t, nodes[i%3], req).Allowed {
					admitted++
				}
			}
			if admitted != c.most {
				t.Errorf("%s: %d are admitted after the key was forgotten, want %d", c.policy, admitted, c.most)
			}
		}
	})
}

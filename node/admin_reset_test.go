package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

const resetPolicies = `
attributes: {token: {hash: true}}
policies:
  api:
    key: [user]
    with: [tenants]
    limits: [{name: day, rate: 10/d}, {name: year, quota: 100/year}, {name: trial, rate: 5/d, shadow: true}]
  tenants: {key: [tenant], limits: [{rate: 100/d}]}
  hot: {key: [user], limits: [{quota: 3000/year}]}
  jobs: {key: [user], limits: [{name: running, in_flight: 1}, {name: day, rate: 10/d}]}
  queued: {key: [user], max_wait: 5min, limits: [{rate: 1/min, burst: 1}]}
  secret: {key: [token], limits: [{rate: 1/d}]}
`

// resetKey resets a key, which must have had usage.
func resetKey(t *testing.T, n *Node, req policy.ResetRequest) {
	t.Helper()
	if res, err := n.Reset(t.Context(), req); err != nil || !res.Cleared {
		t.Fatalf("reset of %+v: %+v, %v", req, res, err)
	}
}

// admitAll checks at all nodes in turn, and returns how many of the checks were admitted.
func admitAll(t *testing.T, nodes []*Node, req policy.Request, checks int) (admitted int) {
	t.Helper()
	for i := range checks {
		if check(t, nodes[i%len(nodes)], req).Allowed {
			admitted++
		}
		time.Sleep(time.Millisecond)
	}
	return admitted
}

func TestResetClearsOnlyWhatItNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := togetherCluster(t, 3, set(t, resetPolicies), time.Millisecond)
		request := func(user string) policy.Request {
			return policy.Request{Policy: "api", Cost: 4, Attributes: map[string]string{"user": user, "tenant": "acme"}}
		}
		want := func(policyName, key, used string) {
			t.Helper()
			u, err := nodes[2].Usage(t.Context(), policy.Request{Policy: policyName, Key: key})
			var got []string
			for _, l := range u.Limits {
				got = append(got, fmt.Sprint(l.Used, "/", l.Limit))
			}
			if slices.Sort(got); err != nil || strings.Join(got, " ") != used {
				t.Errorf("%s of %s has used %q, %v, want %s", key, policyName, got, err, used)
			}
		}
		check(t, nodes[0], request("ann"))
		check(t, nodes[1], request("bob"))
		resetKey(t, nodes[1], policy.ResetRequest{Policy: "api", Key: "ann", Name: "day"})
		want("api", "ann", "0/10 4/100")
		resetKey(t, nodes[2], policy.ResetRequest{Policy: "api", Attributes: request("ann").Attributes})
		want("api", "ann", "0/10 0/100")
		want("api", "bob", "4/10 4/100")
		want("tenants", "acme", "8/100")
		if check(t, nodes[0], request("ann")).ShadowDenied {
			t.Error("the shadow limit kept its usage")
		}

		// An override stays.
		override := policy.KeyLimits{Policy: "tenants", Key: "zeta", Text: `{"limits": [{"rate": "7/d"}]}`}
		if r := nodes[0].SetLimits(t.Context(), []policy.KeyLimits{override}); r[0].Err != nil {
			t.Fatal(r[0].Err)
		}
		check(t, nodes[0], policy.Request{Policy: "tenants", Key: "zeta", Cost: 7})
		resetKey(t, nodes[1], policy.ResetRequest{Policy: "tenants", Key: "zeta"})
		want("tenants", "zeta", "0/7")

		inline := policy.Request{Policy: "free", Key: "ann", Limit: &bucket.Limit{Count: 1, Per: time.Hour, Burst: 1}}
		check(t, nodes[0], inline)
		resetKey(t, nodes[1], policy.ResetRequest{Policy: "free", Key: "ann", Inline: true})
		if !check(t, nodes[0], inline).Allowed {
			t.Error("the inline limit kept its usage")
		}
	})
}

func TestResetRejects(t *testing.T) {
	n := start(t, Config{Policies: set(t, resetPolicies)})
	for _, c := range []struct {
		req  policy.ResetRequest
		want error
		text string
	}{
		{policy.ResetRequest{Key: "ann"}, policy.ErrInvalid, "policy is missing"},
		{policy.ResetRequest{Policy: "apx", Key: "ann"}, policy.ErrUnknownPolicy, "api"},
		{policy.ResetRequest{Policy: "api"}, policy.ErrInvalid, "user"},
		{policy.ResetRequest{Policy: "api", Parts: []string{"a", "b"}}, policy.ErrInvalid, "want 1 parts"},
		{policy.ResetRequest{Policy: "api", Key: "ann", Name: "week"}, policy.ErrInvalid, "day, year, trial"},
		{policy.ResetRequest{Policy: "jobs", Key: "ann", Name: "running"}, policy.ErrInvalid, "running requests"},
		{policy.ResetRequest{Policy: "free", Inline: true}, policy.ErrInvalid, "no key"},
		{policy.ResetRequest{Policy: "free", Key: "ann", Name: "a", Inline: true}, policy.ErrInvalid, "no name"},
	} {
		if _, err := n.Reset(t.Context(), c.req); !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%+v: got %v, want %v with %q", c.req, err, c.want, c.text)
		}
	}
	if records := resetRecords(t, n); len(records) > 0 {
		t.Errorf("rejected resets were audited: %+v", records)
	}
}

func resetRecords(t *testing.T, n *Node) []AuditRecord {
	records := n.Audit(t.Context(), time.Time{}, 0).Records
	return slices.DeleteFunc(records, func(r AuditRecord) bool { return r.Action != "key.reset" })
}

func TestResetIsAudited(t *testing.T) {
	n := start(t, Config{Policies: set(t, resetPolicies)})
	check(t, n, policy.Request{Policy: "hot", Key: "ann"})
	resetKey(t, n, policy.ResetRequest{Policy: "hot", Key: "ann"})
	if res, err := n.Reset(t.Context(), policy.ResetRequest{Policy: "secret", Key: "sesame"}); err != nil || res.Cleared {
		t.Errorf("a key without usage: %+v, %v", res, err)
	}
	want := func(text string) {
		t.Helper()
		var got []string
		for _, r := range resetRecords(t, n) {
			got = append(got, fmt.Sprint(r.Name, r.Key, r.Before))
		}
		if strings.Join(got, ", ") != text {
			t.Errorf("the records are %q, want %s", got, text)
		}
	}
	want("hot[ann], secret[...]no usage")
	if _, err := n.ForgetKey(t.Context(), KeyToForget{Attribute: "user", Value: "ann"}); err != nil {
		t.Fatal(err)
	}
	want("hot[], secret[...]no usage")
}

// The whole quota is available at once, although nodes have spent leased tokens that they have not reported,
// or have cached a denial.
func TestResetReachesLeasesAndDenials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := togetherCluster(t, 3, set(t, resetPolicies), time.Millisecond)
		req := policy.Request{Policy: "hot", Key: "ann"}
		for _, c := range []struct {
			checks int
			by     policy.DecidedBy
		}{{600, policy.Lease}, {4000, policy.DenyLease}} {
			admitAll(t, nodes, req, c.checks)
			if !slices.ContainsFunc(nodes, func(n *Node) bool { return check(t, n, req).DecidedBy == c.by }) {
				t.Fatalf("no check was decided by %v", c.by)
			}
			began := time.Now()
			resetKey(t, nodes[0], policy.ResetRequest{Policy: "hot", Key: "ann"})
			if took, left := time.Since(began), rest(t, nodes[1], "hot", "ann"); took > 100*time.Millisecond || left != 3000 {
				t.Errorf("after a %v: the reset took %v and left %d", c.by, took, left)
			}
			for _, n := range nodes {
				if d := check(t, n, req); !d.Allowed {
					t.Errorf("after a %v, %s decided %+v", c.by, n.Name(), d)
				}
			}
		}
	})
}

func TestResetKeepsSlotsAndRequestIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := togetherCluster(t, 3, set(t, resetPolicies), time.Millisecond)
		job := policy.ReserveRequest{Request: policy.Request{Policy: "jobs", Key: "ann"}, Begin: true}
		once := policy.Request{Policy: "jobs", Key: "ann", Cost: 3, ID: "a"}
		check(t, nodes[0], once)
		if r, err := nodes[0].Reserve(t.Context(), job); err != nil || !r.Allowed {
			t.Fatal(r, err)
		}
		resetKey(t, nodes[1], policy.ResetRequest{Policy: "jobs", Key: "ann"})
		if r, err := nodes[2].Reserve(t.Context(), job); err != nil || r.Allowed {
			t.Errorf("a second job got %+v, %v", r, err)
		}
		if d := check(t, nodes[2], once); !d.Allowed || d.Remaining != 10 {
			t.Errorf("the repetition of a check got %+v", d)
		}
	})
}

// The clock does not advance between the reservations and the reset.
func TestResetSeparatesReservationsOfOneInstant(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t) // most of it is simulated idle time
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, resetPolicies)})
		reserve := func(cost int64) string {
			r, err := n.Reserve(t.Context(), policy.ReserveRequest{Request: policy.Request{Policy: "hot", Key: "ann", Cost: cost}})
			if err != nil || !r.Allowed {
				t.Fatal(r, err)
			}
			return r.ID
		}
		time.Sleep(time.Hour)
		before := reserve(500)
		resetKey(t, n, policy.ResetRequest{Policy: "hot", Key: "ann"})
		after := reserve(30)
		check(t, n, policy.Request{Policy: "hot", Key: "ann", Cost: 1000})
		if err := errors.Join(n.Cancel(t.Context(), before), n.Cancel(t.Context(), after)); err != nil {
			t.Fatal(err)
		}
		if left := rest(t, n, "hot", "ann"); left != 2000 {
			t.Errorf("%d are left, want 2000", left)
		}
	})
}

func TestResetAdmitsWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := togetherCluster(t, 3, set(t, resetPolicies), time.Millisecond)
		req := policy.Request{Policy: "queued", Key: "ann", MaxWait: 2 * time.Minute}
		check(t, nodes[0], req)
		go func() {
			time.Sleep(time.Second)
			resetKey(t, nodes[1], policy.ResetRequest{Policy: "queued", Key: "ann"})
		}()
		if d := check(t, nodes[2], req); !d.Allowed || d.Waited > 2*time.Second {
			t.Errorf("got %+v, want an admission right after the reset", d)
		}
		time.Sleep(time.Second)
	})
}

// Redis is reset in all shards, and no node spends, denies or charges by what it knew before.
func TestResetStrict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, store := strictCluster(t, 3)
		for _, c := range []struct {
			policy, key string
			limit       int
		}{{"tried", "ann", 20}, {"chunks", "ann", 1000}, {"split", "", 900}} {
			req := policy.Request{Policy: c.policy, Key: c.key}
			for _, used := range []int{c.limit / 2, 0} { // with prefetched tokens, and then with cached denials
				admitAll(t, nodes, req, used)
				resetKey(t, nodes[0], policy.ResetRequest{Policy: c.policy, Key: c.key})
				if admitted := admitAll(t, nodes, req, 2*c.limit); admitted != c.limit {
					t.Errorf("%s: %d were admitted after a reset, want %d", c.policy, admitted, c.limit)
				}
			}
		}

		store.set(gone)
		admitAll(t, nodes, policy.Request{Policy: "spend", Key: "ann"}, 30)
		_, err := nodes[0].Reset(t.Context(), policy.ResetRequest{Policy: "spend", Key: "ann"})
		if !errors.Is(err, policy.ErrUnavailable) || !strings.Contains(err.Error(), "Redis was not reset") {
			t.Errorf("without Redis: %v", err)
		}
		store.set(fine)
		time.Sleep(2 * time.Second)
		if left := store.left(t, nodes[0], "spend", "ann"); left != 1000 {
			t.Errorf("%d are left: what the fallback admitted was charged after the reset", left)
		}
	})
}

func TestResetAPIKeyInAllSpellings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSpelled(t)
		c.check(0, "quota", "Bearer k", 100)
		c.setTier("pro")
		nodes := c.nodes
		for _, name := range []string{"quota", "sharded", "org"} {
			request := func(key string) policy.Request {
				return policy.Request{Policy: name, Attributes: map[string]string{"api_key": key}}
			}
			for _, named := range []string{"k", "Bearer k"} {
				admitAll(t, nodes, request("k"), 600)
				admitAll(t, nodes, request("Bearer k"), 150)
				resetKey(t, nodes[0], policy.ResetRequest{Policy: name, Attributes: request(named).Attributes})
				if !check(t, nodes[1], request("k")).Allowed || !check(t, nodes[2], request("Bearer k")).Allowed {
					t.Errorf("%s: a spelling is still denied after a reset of %q", name, named)
				}
			}
			_, err := nodes[0].Reset(t.Context(), policy.ResetRequest{Policy: name, Attributes: request("other").Attributes})
			if !errors.Is(err, policy.ErrInvalid) {
				t.Errorf("%s: an unknown API key got %v", name, err)
			}
		}
	})
}

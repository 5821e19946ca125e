package resp

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
)

// TestNamedKeys: a name alone changes no reply, and shows the library's denials in the statistics, the overview and Why.
func TestNamedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3, `policies: {login: {key: [user], redis_keys: "LIMITS:LIMITER/<user>/*", unlimited: true}}`)
		c := connect(t, Config{Cells: nodes[0]})
		for i := range 5 {
			c.want("EVALSHA 628b 1 LIMITS:LIMITER/ann/3/1/minute 60 1; INCR other", fmt.Sprint(i+1, i+1))
		}
		if s := nodes[0].Stats().Policies[0]; s.Policy != "login" || s.Allowed != 3 || s.Denied != 2 {
			t.Errorf("%+v", s)
		}
		id, _ := nodes[1].LatestDenial(t.Context(), "ann")
		r, err := nodes[2].Why(t.Context(), id, "")
		if err != nil || r.Summary() != "ann had used up the library limit of login." || *r.Level != (node.Level{Unit: "requests", Limit: 3, Cost: "1", WindowSeconds: 60, RetryAfterSeconds: 60}) {
			t.Errorf("%s %+v, %v", r.Summary(), r.Level, err)
		}
		o, err := nodes[1].Overview(t.Context(), "")
		if err != nil || o.Limits[0].Name != "login:library" || !slices.ContainsFunc(o.Keys, func(k overview.Key) bool { return k.Key == "ann" && k.Denied == 2 }) {
			t.Errorf("%+v, %v", o, err)
		}
	})
}

// TestPolicyDenies: each library is told of a policy's denial in its own form, and keeps its tokens.
func TestPolicyDenies(t *testing.T) {
	for hit, want := range map[string][2]string{
		"EVALSHA 895b 1 k:a 60000":                  {"[1000000000000001,500]", "[3,59500]"},
		"EVALSHA a1de 1 k:a 1 60 2 60":              {"[3,500]", "[3,59500]"},
		"EVALSHA f1e0 2 k:a b name 60000 9 1000":    {"[10,500,1,500]", "[3,59500,0,0]"},
		"EVALSHA a6c8 1 k:a 9 60 1":                 {"[-1,1]", "[6,60]"},
		"EVALSHA 5b7b 1 k:a 1 2 60 60 120 0":        {"[0,2,0]", "[1,2,0]"},
		"CL.THROTTLE k:a 1 1 60":                    {"[1,2,0,1,61]", "[0,2,0,-1,120]"},
		"EVALSHA f52a 1 k:a 2 1 60 1":               {`[0,0,"0.5","60.5"]`, `[1,0,"-1","119.5"]`},
		"EVALSHA 7d2a 1 k:a 0.00000001 2 9 0 50000": {`["true","550000",*`, `["true","0",*`},
		"EVALSHA f31f 1 k:a 10 1000 0 9":            {`[0,*`, `[1,"995"]`},
		"EVALSHA 0ad5 2 k:a b 1 2 0 1":              {"[0,0]", "[1,0]"},
		"EVALSHA 741e 1 k:a 0 2 60 1":               {"null", "1"},
		"EVALSHA e8ac 2 b k:a 2 60 1":               {"null", "1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := connect(t, Config{Cells: cluster(t, 3, `policies: {p: {key: [user], redis_keys: "k:<user>", limits: [{rate: 2/s, burst: 1}]}}`)[0]})
			c.do(hit)
			c.want(hit, want[0])
			time.Sleep(500 * time.Millisecond)
			c.want(hit, want[1])
		})
	}
}

// TestTakeOver: a client that asks for twice its rate gets the same in each stage of a move from a library to a policy.
func TestTakeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3, noPolicies)
		c := connect(t, Config{Cells: nodes[0]})
		apply := func(revision uint64, limits string) {
			set, err := policy.Parse("limits.yaml", []byte(`{version: 1, policies: {api: {key: [user], redis_keys: "rl:<user>", `+limits+"}}}"))
			for _, n := range nodes {
				if err != nil || n.SetPolicies(set, node.Source{Revision: revision}) != nil {
					t.Fatal("not applied: ", err)
				}
			}
		}
		library := func(limit int) func() bool {
			return func() bool {
				var hits int
				fmt.Sscanf(c.do("EVALSHA a1de 1 rl:ann 1 10 "+fmt.Sprint(limit)), "[%d", &hits)
				return hits <= limit
			}
		}
		native := func() bool {
			d, err := nodes[1].Check(t.Context(), policy.Request{Policy: "api", Key: "ann"})
			return err == nil && d.Allowed
		}
		ask := library(5)
		for second := range 70 {
			switch second { // each when the limit is used up
			case 7:
				apply(1, "unlimited: true")
			case 17:
				apply(2, "limits: [{rate: 5/10s, algorithm: first_hit_window}]")
			case 37:
				ask = library(1000)
			case 57:
				ask = native
			}
			if got := ask(); got != (second%10 < 5) {
				t.Errorf("second %d: admitted is %v", second, got)
			}
			time.Sleep(time.Second + time.Millisecond)
		}
	})
}

// TestPolicyIsRefunded: refunds and resets reach the policy in their order, also where requests need API keys.
func TestPolicyIsRefunded(t *testing.T) {
	for _, file := range []string{"", "api_keys: {required: true}\n"} {
		synctest.Test(t, func(t *testing.T) {
			c := connect(t, Config{Cells: cluster(t, 3, file+`policies: {p: {key: [user], redis_keys: "k:<user>", limits: [{rate: 2/h}], consistency: direct}}`)[0]})
			c.want("INCR k:a; INCR k:a; DECR k:a; INCR k:a; DEL k:a; INCR k:a; INCR k:a", "1 2 1 2 1 1 2")
			c.want("INCR k:a; INCR k:b", "1000000000000001 1")
			// skipFailedRequests of express-rate-limit takes a denied hit back. The policy was not charged for that.
			c.want("DECR k:a; INCR k:a; DECR k:a; INCR k:a", "2 1000000000000001 2 1000000000000001")
		})
	}
}

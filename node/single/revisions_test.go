package single_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/single"
)

// TestEarlierCheckLeavesAnAddedLimitAlone refunds and repeats a check after a revision has extended a
// quota of 10 to it. Another request has used 4 of that quota.
func TestEarlierCheckLeavesAnAddedLimitAlone(t *testing.T) {
	const (
		head  = "policies:\n  user: {key: [user], limits: [{name: a, quota: 100/year}]}\n  org: "
		quota = "limits: [{name: a, quota: 10/year}]}"
	)
	for name, before := range map[string]string{
		"when":         head + "{key: [org], when: {route: /other}, " + quota,
		"not":          head + "{key: [org], when: {not: {route: /chat}}, " + quota,
		"key":          head + "{key: [user], " + quota,
		"limit's when": head + "{key: [org], limits: [{name: a, quota: 10/year, when: {route: /other}}]}",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := start(t, single.Config{Policies: policies(t, before)})
				check := func(req policy.Request, user string) policy.Decision {
					req.Attributes = map[string]string{"user": user, "org": "acme", "route": "/chat"}
					d, err := l.Check(t.Context(), req)
					if err != nil || !d.Allowed {
						t.Fatalf("%+v: %+v, %v", req, d, err)
					}
					return d
				}
				check(policy.Request{Cost: 3, ID: "id"}, "ann")
				time.Sleep(time.Second)
				if err := l.SetPolicies(policies(t, head+"{key: [org], "+quota), policy.Source{}); err != nil {
					t.Fatal(err)
				}
				check(policy.Request{Cost: 4}, "bob")
				for _, req := range []policy.Request{{Cost: 3, ID: "id"}, {Cost: 3, Refund: true, Ago: time.Second}} {
					check(req, "ann")
					if d := check(policy.Request{Policy: "org", CheckOnly: true}, "bob"); d.Remaining != 6 {
						t.Errorf("after %+v, %d remain, want 6", req, d.Remaining)
					}
				}
				if d := check(policy.Request{Policy: "user", CheckOnly: true}, "ann"); d.Remaining != 100 {
					t.Errorf("%d remain of the user's limit, want 100", d.Remaining)
				}
			})
		})
	}
}

package node

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

func activityAt(t *testing.T, n *Node) *overview.Activity {
	t.Helper()
	all, err := n.Examine(ctx)
	for _, e := range all {
		if e.Self {
			return e.Facts.Activity
		}
	}
	t.Fatal(err)
	return nil
}

func TestActivityAcrossNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startCluster(t, new(mem.Network), 3, func(_ int, c *Config) {
			c.Ring.Partitions = 7
			c.Policies = set(t, `
policies:
  all:   {key: [ip], limits: [{name: a, rate: 99/d}, {name: b, rate: 1/d, shadow: true}]}
  email: {key: [email], on_missing: skip, limits: {requests: 9/d}}
  free:  {key: [user], limits: {requests: 9/d}, tiers: {pro: {unlimited: true}}}
  idle:  {when: {route: /login}, key: [ip], limits: {requests: 9/d}}
  look:  {when: {route: /look}, key: [ip], limits: {requests: 9/d}}
  user:  {key: [user], limits: {requests: 2/d}}`)
		})
		for _, n := range nodes {
			for _, user := range []string{"ann", "bob", "eve"} {
				check(t, n, requestAt("/", "user", user, "tier", "pro"))
				check(t, n, policy.Request{Policy: "web", Key: user, Limit: &bucket.Limit{Count: 1, Burst: 1, Per: time.Hour}})
			}
			check(t, n, policy.Request{Policy: "look", Key: "192.0.2.1", CheckOnly: true})
			nodes[1].Allow(ctx, "uesr", "ann")
		}
		want := []overview.PolicyActivity{
			{Policy: "all", Matched: 9, WouldDeny: 8, Keys: 1},
			{Policy: "email", Matched: 9, MissingKey: 9},
			{Policy: "free", Matched: 9, Unlimited: 9},
			{Policy: "idle"},
			{Policy: "look", Matched: 3, CheckOnly: 3, Keys: 1},
			{Policy: "user", Matched: 9, Denied: 3, Keys: 3},
			{Policy: "web", Inline: true, Matched: 9, Denied: 6, Keys: 3},
		}
		a := activityAt(t, nodes[0])
		if diff := cmp.Diff(want, a.Policies, cmpopts.IgnoreFields(want[0], "Limits")); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
		if f := a.Failures; len(f) != 1 || f[0].Node != "n2" || f[0].Failed != 3 || !strings.Contains(f[0].LastError, "uesr") {
			t.Errorf("failures: %+v", f)
		}
		nodes[2].Close()
		synctest.Wait()
		if got := fmt.Sprint(activityAt(t, nodes[0]).Omitted); got != "[n3]" {
			t.Errorf("omitted: %s", got)
		}
	})
}

func TestActivityIsRecent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const text = "policies: {p: {key: [user], limits: {requests: 9/d}}}"
		n := start(t, Config{Policies: set(t, text)})
		checkAndWant := func(key string, want uint64) {
			t.Helper()
			n.Allow(ctx, "p", key)
			if p := activityAt(t, n).Policies[0]; p.Matched != want || p.Keys != want {
				t.Errorf("%+v, want %d requests and keys", p, want)
			}
		}
		checkAndWant("a", 1)
		n.engine.Activity.Tick(time.Now().Add(15 * time.Minute))
		checkAndWant("b", 2)
		n.engine.Activity.Tick(time.Now().Add(30 * time.Minute))
		checkAndWant("c", 2)
		if err := n.SetPolicies(set(t, strings.Replace(text, "9", "8", 1)), Source{}); err != nil {
			t.Fatal(err)
		}
		checkAndWant("d", 1)
	})
}

func TestFailuresAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{ListenerErrors: func() []overview.ErrorCount {
			return []overview.ErrorCount{{Kind: "listener", Calls: 5, Failed: 5}}
		}})
		time.Sleep(30 * time.Second)
		if f := activityAt(t, n).Failures; len(f) != 1 || !f[0].Mostly || f[0].Age < 15*time.Second {
			t.Errorf("%+v, want one that was recorded before the doctor ran", f)
		}
	})
}

func TestActivityShowsRefunds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, "policies: {p: {key: [user], limits: {requests: 9/d}}}")})
		for range 3 {
			check(t, n, policy.Request{Policy: "p", Key: "ann"})
		}
		check(t, n, policy.Request{Policy: "p", Key: "ann", Refund: true})
		if p := activityAt(t, n).Policies[0]; p.Matched != 3 || p.Refunds != 1 {
			t.Errorf("%+v, want 3 requests and a refund", p)
		}
	})
}

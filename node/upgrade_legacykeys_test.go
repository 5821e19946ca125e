package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

// spelledCluster has one API key, "k", and may hold data of cluster version 0.
type spelledCluster struct {
	t     *testing.T
	nodes []*Node
}

// spelledPolicies gives the API key a tier. Without a tier, API keys are not verified, so each spelling
// has the bucket that it had at cluster version 0.
func spelledPolicies(t *testing.T, tier string) *policy.Set {
	var keys string
	if tier != "" {
		keys = fmt.Sprintf("api_keys: {keys: [{hash: %s, user: ann, tier: %s}]}", policy.HashKey("k"), tier)
	}
	set, err := policy.Parse("test.yaml", []byte(keys+`
version: 1
policies:
  quota: {key: [api_key], limits: [{name: a, quota: 100/year}]}
  bucket: {key: [api_key], limits: [{name: a, rate: 100/365d}]}
  sliding: {key: [api_key], limits: [{name: a, rate: 100/d, algorithm: sliding_window}]}
  parts: {key: [route, api_key], limits: [{name: a, quota: 100/year}, {name: b, quota: 500/year}]}
  strict: {key: [api_key], consistency: strict, limits: [{name: a, quota: 100/year}]}
  sharded: {key: [api_key], consistency: strict, strict: {shards: 4}, limits: [{name: a, quota: 100/year}]}
  org: {key: [user], limits: [{name: a, quota: 500/year}]}
  tiered:
    key: [api_key]
    limits: [{name: a, quota: 100/year}, {name: b, quota: 50/year}]
    tiers: {free: {limits: [{name: a, quota: 100/year}]}}
  tiered_strict:
    consistency: strict
    key: [api_key]
    limits: [{name: a, quota: 100/year}, {name: b, quota: 50/year}]
    tiers: {free: {limits: [{name: a, quota: 100/year}]}}
`))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func startSpelled(t *testing.T) spelledCluster {
	set := spelledPolicies(t, "")
	store, network := new(sharedStore), &mem.Network{
		After: func(d time.Duration, f func()) { time.AfterFunc(d, f) },
		Delay: func(_, _ string) time.Duration { return time.Millisecond },
	}
	return spelledCluster{t, startCluster(t, network, 3, func(_ int, c *Config) {
		c.Policies, c.Strict, c.Unfinalized, c.Deadline = set, store, true, time.Second
		c.Ring.Partitions = 31
	})}
}

func (c spelledCluster) setTier(tier string) {
	for _, n := range c.nodes {
		if err := n.SetPolicies(spelledPolicies(c.t, tier), Source{}); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c spelledCluster) check(via int, name, key string, cost int64) policy.Decision {
	d, err := c.nodes[via%3].Check(c.t.Context(), policy.Request{
		Policy: name, Cost: cost, Attributes: map[string]string{"api_key": key, "route": "/"},
	})
	if err != nil || d.Degraded {
		c.t.Errorf("%s, %q: %+v, %v", name, key, d, err)
	}
	return d
}

func (c spelledCluster) override(key, text string) {
	if r := c.nodes[1].SetLimits(c.t.Context(), []policy.KeyLimits{{Policy: "quota", Key: key, Text: text}}); r[0].Err != nil {
		c.t.Fatal(r[0].Err)
	}
}

func quotaOf(n int) string { return fmt.Sprintf(`{"limits": [{"name": "a", "quota": "%d/year"}]}`, n) }

func TestUsageOfSpellingsIsAddedOnce(t *testing.T) {
	machine.Heavy(t)
	names := []string{"quota", "strict", "bucket", "sliding", "parts"}
	for _, name := range names[:machine.Some(t, len(names), 2, len(names))] {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSpelled(t)
				c.check(0, name, "Bearer k", 60)
				c.check(1, name, "k", 30)
				c.setTier("pro")
				var wg sync.WaitGroup
				for via := range 9 { // all find the former bucket at once
					wg.Go(func() {
						if d := c.check(via, name, []string{"k", "bearer  k"}[via%2], 11); d.Allowed {
							t.Errorf("11 of the last 10 were admitted: %+v", d)
						}
					})
				}
				wg.Wait()
				for via := range 3 {
					if d := c.check(via, name, "Bearer k", 1); d.Remaining != int64(9-via) {
						t.Errorf("after %d minutes: %+v", 2*via, d)
					}
					time.Sleep(2 * time.Minute)
				}
			})
		})
	}
}

func TestUsageOfLimitThatTheTierLacksIsMoved(t *testing.T) {
	for _, name := range []string{"tiered", "tiered_strict"} {
		synctest.Test(t, func(t *testing.T) {
			c := startSpelled(t)
			c.check(0, name, "Bearer k", 20)
			c.setTier("free")
			c.check(0, name, "k", 1)
			c.setTier("pro")
			if d := c.check(0, name, "k", 1); !d.Allowed || d.LimitName != "b" || d.Remaining != 29 {
				t.Errorf("%s: got %+v, want 29 of b", name, d)
			}
		})
	}
}

func TestOverrideOfSpellingIsKept(t *testing.T) {
	machine.Sweep(t)
	for name, test := range map[string]struct {
		before, after func(spelledCluster)
		limit         int64
	}{
		"with the scheme": {limit: 1000},
		"the other is newer": {limit: 2000,
			before: func(c spelledCluster) { c.override("k", quotaOf(2000)) }},
		"the other was removed": {limit: 1000,
			before: func(c spelledCluster) { c.override("k", quotaOf(2000)); c.override("k", "") }},
		"changed afterwards": {limit: 3000,
			after: func(c spelledCluster) { c.override("BEARER k", quotaOf(3000)) }},
		"removed and set again": {limit: 900,
			after: func(c spelledCluster) {
				c.override("k", "")
				if d := c.check(0, "quota", "k", 1); d.Allowed || d.Limit != 100 {
					c.t.Errorf("without the override: %+v", d)
				}
				c.override("k", quotaOf(900))
			}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSpelled(t)
				c.override("Bearer k", quotaOf(1000))
				if c.check(0, "quota", "Bearer k", 800); test.before != nil {
					test.before(c)
				}
				c.setTier("pro")
				if test.after != nil {
					test.after(c)
				}
				if d := c.check(2, "quota", "k", 1); d.Limit != test.limit || d.Remaining != test.limit-801 {
					t.Errorf("got %+v, want 801 of %d used", d, test.limit)
				}
				page, err := c.nodes[0].ListLimits(t.Context(), policy.KeyQuery{})
				if err != nil || len(page.Keys) != 1 {
					t.Errorf("overrides: %+v, %v", page, err)
				}
			})
		})
	}
}

func TestCommandsFindEverySpelling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSpelled(t)
		c.override("Bearer k", quotaOf(1000))
		c.check(0, "quota", "Bearer k", 800)
		c.check(0, "bucket", "Bearer k", 50)
		c.setTier("pro")
		n := c.nodes[2]
		if k, _, err := n.Limits(t.Context(), policy.KeyLimits{Policy: "quota", Key: "k"}); !strings.Contains(k.Text, "1000") {
			t.Errorf("the override: %+v, %v", k, err)
		}
		if u, err := n.Usage(t.Context(), policy.Request{Policy: "quota", Key: "k"}); err != nil || u.Limits[0].Used != "800" {
			t.Errorf("the usage: %+v, %v", u, err)
		}
		if _, err := n.ForgetKey(t.Context(), KeyToForget{Policy: "bucket", Parts: []string{"k"}}); err != nil {
			t.Fatal(err)
		}
		if d := c.check(1, "bucket", "Bearer k", 1); d.Remaining != 99 {
			t.Errorf("after forgetting the key: %+v", d)
		}
	})
}

func TestRestoredLimitGetsFormerUsage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSpelled(t)
		c.check(0, "quota", "Bearer k", 60)
		renamed := set(t, fmt.Sprintf("api_keys: {keys: [{hash: %s, user: ann}]}\n"+
			"policies: {quota: {key: [api_key], limits: [{name: b, quota: 100/year}]}}", policy.HashKey("k")))
		for _, n := range c.nodes {
			if err := n.SetPolicies(renamed, Source{}); err != nil {
				t.Fatal(err)
			}
		}
		c.check(0, "quota", "k", 1)
		c.setTier("pro")
		if d := c.check(0, "quota", "k", 1); d.Remaining != 39 {
			t.Errorf("got %+v, want 39 left", d)
		}
	})
}

// With a slow network, only a look at the former bucket can delay a check at the key's owner.
func TestFormerBucketIsReadAtMostOnce(t *testing.T) {
	machine.Sweep(t)
	for _, legacy := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			network := &mem.Network{
				After: func(d time.Duration, f func()) { time.AfterFunc(d, f) },
				Delay: func(_, _ string) time.Duration { return time.Millisecond },
			}
			n := startCluster(t, network, 3, func(_ int, c *Config) {
				c.Policies, c.Unfinalized = spelledPolicies(t, "pro"), legacy
				c.Strict = new(sharedStore)
			})[0]
			for round := range 2 {
				delayed := false
				for route := range 50 {
					begun := time.Now()
					d := check(t, n, policy.Request{
						Policy: "parts", Attributes: map[string]string{"api_key": "k", "route": fmt.Sprint("/", route)},
					})
					delayed = delayed || d.Node == n.Name() && time.Since(begun) > 0
				}
				if want := legacy && round == 0; delayed != want {
					t.Errorf("legacy data %t, round %d: delayed is %t, want %t", legacy, round, delayed, want)
				}
				time.Sleep(2 * time.Minute)
			}
		})
	}
}

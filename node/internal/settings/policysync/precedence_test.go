package policysync

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func fromFile(revision uint64) policy.Source {
	return policy.Source{Kind: policy.SourceFile, Revision: revision}
}

// deploy adds a node whose own source has one policy.
func (c *network) deploy(t *testing.T, node, name string, rate int, from policy.Source) *Syncer {
	t.Helper()
	set, err := policy.Parse("limits.yaml",
		fmt.Appendf(nil, "{version: 1, policies: {%s: {key: [user], limits: [{rate: %d/s}]}}}", name, rate))
	if err != nil {
		t.Fatal(err)
	}
	s := c.add(t, node)
	if err := s.SetOwn(Policies{set, from}); err != nil {
		t.Fatal(err)
	}
	return s
}

func (c *network) disconnect(node string, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut[node] = cut
}

// highestVersion behaves as if every node had buckets of all the others.
func (c *network) highestVersion() (highest uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range c.version {
		highest = max(highest, v)
	}
	return highest
}

func wantVersion(t *testing.T, when string, s *Syncer, of policy.Source) {
	t.Helper()
	if got, want := s.State().version, versionOf(of); got != want {
		t.Errorf("%s: %s has version %#x, want %#x", when, s.cfg.Name, got, want)
	}
}

func TestWithdrawnReleaseLosesPrecedence(t *testing.T) {
	for name, tt := range map[string]struct{ stable, canary policy.Source }{
		"older file":        {fromFile(10), fromFile(20)},
		"from file to code": {policy.Source{}, fromFile(20)},
		"from etcd to file": {fromFile(10), policy.Source{Kind: policy.SourceShared, Revision: 3}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newNetwork()
				stable := c.deploy(t, "stable", "api", 100, tt.stable)
				canary := c.deploy(t, "canary", "api", 1, tt.canary)
				for range 4 {
					c.disconnect("canary", true)
					time.Sleep(2 * time.Second)
					c.disconnect("canary", false)
					time.Sleep(10 * time.Second)
				}
				wantVersion(t, "while the canary runs", stable, tt.stable)

				c.disconnect("canary", true)
				time.Sleep(5 * time.Second)
				wantVersion(t, "after the rollback", stable, tt.canary)
				late := c.deploy(t, "late", "api", 100, tt.stable)
				late.Learn(t.Context())
				wantVersion(t, "before its first check", late, tt.canary)

				c.disconnect("canary", false)
				time.Sleep(time.Minute)
				wantVersion(t, "after the canary's return", stable, tt.canary)
				wantVersion(t, "after its return", canary, tt.canary)
			})
		})
	}
}

func TestNewestRemainingReleaseTakesPrecedence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newNetwork()
		first := c.deploy(t, "first", "api", 1, fromFile(10))
		second := c.deploy(t, "second", "api", 2, fromFile(20))
		c.deploy(t, "third", "api", 3, fromFile(30))
		c.deploy(t, "other service", "search", 4, fromFile(25))
		empty := c.add(t, "empty")
		c.disconnect("third", true)
		time.Sleep(time.Minute)
		wantVersion(t, "beside a newer release", first, fromFile(10))
		wantVersion(t, "as the newest release", second, fromFile(30))
		wantVersion(t, "without policies", empty, policy.Source{})
	})
}

func TestConflictWarning(t *testing.T) {
	for _, tt := range []struct {
		name, policy string
		rate         int
		lasts        time.Duration
		want         int
	}{
		{"same limits", "api", 5, time.Minute, 0},
		{"another policy", "search", 1000, time.Minute, 0},
		{"brief conflict", "api", 1000, conflictGrace, 0},
		{"lasting conflict", "api", 1000, time.Minute, 2},
		{"reminder", "api", 1000, conflictReminder + time.Minute, 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newNetwork()
			c.deploy(t, "a", "api", 5, policy.Source{})
			c.deploy(t, "b", tt.policy, tt.rate, policy.Source{})
			time.Sleep(tt.lasts)
			synctest.Wait()
			log := c.log.String()
			if strings.Count(log, "policies=[api]") != tt.want || strings.Count(log, "\n") != tt.want {
				t.Errorf("%s: want %d warnings, got\n%s", tt.name, tt.want, log)
			}
		})
	}
}

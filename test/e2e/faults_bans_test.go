package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestBans bans keys of all three daemons, and kills one. The bans run on at the new owners.
func TestBans(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	nodes := cluster(t, 3, "--deadline", "5s", "--policy", file(t, "limits.yaml",
		"{version: 1, policies: {api: {key: [user], block_for: 1h, limits: [{rate: 1/min}]}}}"))
	client := newWeb(t)
	// banned returns the owner of a key and the rest of its ban.
	banned := func(d *daemon, request object) (owner string, left time.Duration) {
		t.Helper()
		a := client.check(t, d, request)
		left, _ = time.ParseDuration(a.RetryAfter)
		if a.Allowed || left < 30*time.Minute || left > time.Hour {
			t.Fatalf("%s answers %v with %+v, want a ban", d.name, request, a)
		}
		if a.Degraded {
			return "", left
		}
		return a.Node, left
	}
	var keys []string
	for owners := map[string]bool{}; len(owners) < 3; {
		key := fmt.Sprint("user", len(keys))
		client.check(t, nodes[0], ask(key))
		owner, _ := banned(nodes[1], ask(key))
		banned(nodes[2], look(key))
		keys, owners[owner] = append(keys, key), true
	}
	waitEvery(t, 100*time.Millisecond, "the bans to be counted, and old enough to be replicated", func() bool {
		var started, running float64
		for _, d := range nodes {
			m := client.metrics(t, d)
			started += m[`drossel_bans_total{mode="enforced",policy="api"}`]
			running += m[`drossel_banned_keys{mode="enforced",policy="api"}`]
		}
		_, left := banned(nodes[0], ask(keys[len(keys)-1]))
		return int(started) == len(keys) && int(running) == len(keys) && left < time.Hour-time.Second
	})
	run(t, "why", keys[0], "--latest", "--addr", nodes[2].http).wants(t, 0, "user0 had exceeded a limit of api, and was banned")

	nodes[1].kill(t)
	for _, key := range keys {
		waitEvery(t, 100*time.Millisecond, "an owner for "+key, func() bool {
			owner, left := banned(nodes[2], look(key)) // a look would not start the ban again
			if left >= time.Hour-time.Second {
				t.Fatalf("the ban of %s was extended to %v", key, left)
			}
			return owner != ""
		})
	}
}

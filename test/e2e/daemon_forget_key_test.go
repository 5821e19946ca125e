package e2e

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestForgetKey: a customer who is forgotten has full limits at once, by Redis and by nodes, and still has them after a restart.
func TestForgetKey(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	redis := newRedis(t)
	redis.start(t)
	flags := append(patient, "--redis", redis.url(), "--data-dir", t.TempDir(), "--policy", file(t, "limits.yaml", `
version: 1
policies:
  month: {key: [user], limits: [{quota: 3/month}]}
  shared: {key: [user], consistency: strict, limits: [{rate: 3/30d}]}
  split: {key: [user], consistency: strict, strict: {shards: 2}, limits: [{rate: 4/30d}]}
`))
	d, policies := start(t, flags...), []string{"month", "shared", "split"}
	use := func(keys string, code int) {
		t.Helper()
		for _, policy := range policies {
			for range 4 {
				run(t, "check", policy, keys, "--addr", d.http)
			}
			run(t, "check", policy, keys, "--addr", d.http).wants(t, code, "denied")
		}
	}
	use("ann", 1)
	use("bob", 1)
	run(t, "forget-key", "--attr", "user=ann", "--dry-run", "--addr", d.http).wants(t, 0, "would be removed: the counters for the key ann of policy split")
	r := run(t, "forget-key", "--attr", "user=ann", "--addr", d.http)
	r.wants(t, 0, "removed: the counters for the key ann of policy month", "of policy shared", "of policy split")
	if strings.Contains(r.stdout, "the key's counts, which are stored under its hash") {
		t.Errorf("%s says that something stays which is removed", r.stdout)
	}
	d.terminate(t)
	d = start(t, flags...)
	for _, policy := range policies {
		run(t, "check", policy, "ann", "--addr", d.http).wants(t, 0, "allowed")
		run(t, "check", policy, "bob", "--addr", d.http).wants(t, 1, "denied")
	}
}

package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestDaemonWithoutSecretGrows follows "Grow from a daemon without a secret" in the manual.
func TestDaemonWithoutSecretGrows(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	flags := slices.Concat(patient, []string{"--partitions", "7", "--policy", file(t, "limits.yaml", `
version: 1
api_keys: {}
customers: {attribute: tenant}
policies:
  prepaid: {key: [tenant], limits: {requests: {credits: 0}}}
  plan: {key: [tenant], limits: {requests: {quota: 1000/year}}}
`)})
	dir := t.TempDir()
	with := func(more ...string) []string { return slices.Concat(flags, more) }
	d := startSwift(t, with("--data-dir", dir)...)
	at := func(args ...string) result { return run(t, append(args, "--addr", d.http)...) }
	key := "api_key=" + strings.TrimSpace(at("api-key", "new", "--tenant", "acme").stdout)
	at("credit", "add", "prepaid", "acme", "500", "--id", "pay_1").wants(t, 0)
	at("customer", "set", "bob", "--suspended").wants(t, 0)
	at("check", "prepaid", "--attr", key, "--cost", "60").wants(t, 0)
	at("check", "plan", "--attr", key, "--cost", "60").wants(t, 0)
	d.terminate(t)

	serve := []string{"serve", "--data-dir", dir, "--gossip", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--http", "127.0.0.1:0"}
	unrelated := file(t, "secret", strings.Repeat("s", 32))
	run(t, slices.Concat(serve, with("--secret-file", unrelated))...).wants(t, 1, "drossel secret adopt", "empty directory")
	run(t, "secret", "adopt", unrelated).wants(t, 1, "name a new file")

	secret := filepath.Join(t.TempDir(), "secret")
	run(t, "secret", "adopt", secret, "--cluster-name", t.Name()).wants(t, 0)
	nodes := []*daemon{startSwift(t, with("--name", "n1", "--data-dir", dir, "--secret-file", secret)...)}
	for _, name := range []string{"n2", "n3"} {
		d = startSwift(t, with("--name", name, "--data-dir", t.TempDir(), "--secret-file", secret, "--join", nodes[0].gossip)...)
		nodes = append(nodes, d)
	}
	agreed(t, nodes...)
	nodes[0].terminate(t)
	at("check", "prepaid", "--attr", key).wants(t, 0, "439")
	at("check", "plan", "--attr", key).wants(t, 0, "939")
	at("check", "plan", "bob").wants(t, 1, "suspended")
}

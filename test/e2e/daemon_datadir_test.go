package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

const monthly = "{version: 1, api_keys: {}, policies: {api: {key: [user], limits: [{quota: 100/month}]}}}"

func TestDefaultDataDir(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	here := command{swift: true, dir: t.TempDir()}
	flags := func(policies string) []string {
		return []string{"--name", "a/b", "--policy", file(t, "limits.yaml", policies), "--deadline", "20s"}
	}
	refused := func(policies string, parts ...string) {
		t.Helper()
		here.run(t, append([]string{"serve", "--gossip", "127.0.0.1:0", "--grpc", "", "--http", "127.0.0.1:0",
			"--cluster-name", t.Name()}, flags(policies)...)...).wants(t, 1, parts...)
	}
	here.start(t).terminate(t)
	if entries, _ := os.ReadDir(here.dir); len(entries) > 0 {
		t.Errorf("a node without a name or a port has left %v", entries)
	}
	same := flags(monthly)
	for _, want := range []int64{99, 98} {
		d := here.start(t, same...)
		if a := newWeb(t).check(t, d, ask("ann")); int64(a.Remaining) != want {
			t.Errorf("%+v, want %d remaining", a, want)
		}
		d.terminate(t)
	}
	const renamed = "{version: 1, policies: {login: {key: [user], limits: [{quota: 5/day}]}}}"
	refused(renamed, "a%2Fb.drossel has the API keys", "to start afresh")
	here.run(t, append([]string{"serve", "--data-dir", "data"}, same...)...).wants(t, 1, "a%2Fb.drossel has counts", "--data-dir a%2Fb.drossel")

	// An edit that the running daemon has refused does not keep it from starting again.
	d := here.start(t, same...)
	edit := func(text string) {
		if err := os.WriteFile(same[3], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	edit(renamed)
	d.logged(t, "an edit of the policies is refused")
	d.terminate(t)
	here.start(t, same...).terminate(t)
	edit(monthly)

	d = here.start(t, same...)
	run(t, "policy", "apply", file(t, "next.yaml", monthly+" # changed"), "--addr", d.http).wants(t, 0)
	d.terminate(t)
	here.start(t, same...).terminate(t)
	edit(strings.Replace(monthly, "100", "10", 1))
	d = here.start(t, same...)
	if a := newWeb(t).check(t, d, ask("ann")); a.Remaining != 7 {
		t.Errorf("%+v, want the limit of the file that was edited while the daemon was stopped", a)
	}
	d.terminate(t)

	here.dir = t.TempDir()
	if err := os.WriteFile(filepath.Join(here.dir, "a%2Fb.drossel"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	here.run(t, append([]string{"serve"}, same...)...).wants(t, 2, "default data directory", "none")
}

func TestJoinedNodeWithoutDataDir(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	const advice = "--data-dir none"
	here, seed, quota := command{swift: true, dir: t.TempDir()}, startSwift(t), file(t, "limits.yaml", monthly)
	here.run(t, "serve", "--join", seed.gossip, "--policy", quota).wants(t, 1, "has a quota or credits", advice)
	d := here.start(t, "--join", seed.gossip, "--deadline", "20s")
	agreed(t, seed, d)
	at := func(args ...string) result { return run(t, append(args, "--addr", d.http)...) }
	at("policy", "apply", quota).wants(t, 1, advice)
	at("policy", "apply", file(t, "billed.yaml", "{version: 1, policies: {api: {key: [user], usage: true, limits: {requests: 5/s}}}}")).
		wants(t, 1, "bills usage", advice)
	at("policy", "apply", file(t, "rates.yaml", "{version: 1, api_keys: {}, customers: {}, policies: {api: {key: [tenant], limits: {requests: 5/s}}}}")).
		wants(t, 0)
	at("api-key", "new", "--tenant", "acme").wants(t, 1, advice)
	at("customer", "suspend", "acme").wants(t, 1, advice)
}

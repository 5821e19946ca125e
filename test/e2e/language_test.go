package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/release"
)

// keysOf is a text with a word that commit 5ffbfd2 does not know, and one policy.
func keysOf(burst int) string { return burstOf(burst) + "api_keys: {shadow: true}\n" }

// TestLanguageOfReleases: what validate --for says of a released version is what the program of that version says itself.
func TestLanguageOfReleases(t *testing.T) {
	notShort(t)
	whole, err := os.ReadFile("../../cmd/internal/schema/testdata/whole.yaml")
	if err != nil {
		t.Fatal(err)
	}
	texts := []string{string(whole), burstOf(1), keysOf(1), "```\n" + burstOf(1) + "```\n"}
	top, policies, _ := strings.Cut(string(whole), "\npolicies:\n")
	for _, line := range strings.Split(top, "\n") { // each alone, as far as that means anything
		if !strings.HasPrefix(line, "version") {
			texts = append(texts, "version: 1\npolicies: {}\n"+line+"\n")
		}
	}
	for _, one := range strings.Split("\n"+policies, "\n  ") {
		texts = append(texts, "version: 1\nunits: [requests, input_tokens, output_tokens]\npolicies:\n  "+one+"\n")
	}
	for _, rate := range []string{"10/min", "10/minute", "10 / min", "10/3hours", "10 per 3h", "1M/d", "5/250ms"} {
		texts = append(texts, "version: 1\npolicies: {api: {key: [], limits: [{rate: "+rate+"}]}}\n")
	}
	for _, commit := range release.Commits {
		t.Run(release.Short(commit), func(t *testing.T) {
			if r := run(t, "policy", "validate", "--for", commit, file(t, "old.yaml", burstOf(1))); r.code != 0 {
				t.Fatalf("%s\nif its level is not known, add it to commitLevels in cmd/drossel/policyfor.go", r.stderr)
			}
			old, compared := command{program: released(t, commit)}, 0
			for i, text := range texts {
				name := file(t, fmt.Sprintf("%d.yaml", i), text)
				if run(t, "policy", "validate", name).code != 0 { // a part that means nothing alone
					continue
				}
				compared++
				now, was := run(t, "policy", "validate", "--for", commit, name), old.run(t, "policy", "validate", name)
				if now.code != was.code {
					t.Errorf("%s\nvalidate --for says\n%sand the program itself\n%s", text, now.stdout, was.stdout)
				}
			}
			if compared < 20 {
				t.Errorf("only %d texts were compared", compared)
			}
			version := old.run(t, "version").stdout
			r := run(t, "policy", "validate", "--for", version, file(t, "new.yaml", keysOf(1)))
			if commit == release.First {
				r.wants(t, 1, "new.yaml:3:1: api_keys")
			} else {
				r.wants(t, 0, "new.yaml: works with")
			}
		})
	}
}

// TestNewPolicyFieldsWithReleases checks that policies with a field that the first release does not support
// are refused while one of its nodes is a member, and apply once it is replaced. With --force the
// other nodes apply them, and drossel members names the node that does not.
func TestNewPolicyFieldsWithReleases(t *testing.T) {
	notShort(t)
	t.Parallel()
	args := append([]string{"--label", t.Name()}, patient...)
	first := start(t, slices.Concat(args, []string{"--name", "n1", "--unfinalized"})...)
	old := command{program: released(t, release.First)}.start(t, slices.Concat(args, []string{"--name", "n2", "--join", first.gossip})...)
	agreed(t, first, old)
	run(t, "policy", "apply", file(t, "limits.yaml", burstOf(8)), "--addr", first.http).wants(t, 0, "revision 1 (", "n2")
	five := file(t, "keys.yaml", keysOf(5))
	run(t, "policy", "apply", five, "--addr", first.http).wants(t, 1, "n2 does not support api_keys (line 3)", "Upgrade them first", "--force")
	goesBy(t, first, 8)
	run(t, "policy", "apply", five, "--addr", old.http).wants(t, 1, "runs an older version that does not support api_keys")
	run(t, "policy", "apply", five, "--force", "--addr", first.http).wants(t, 2, "revision 2 (", "n2", "it does not support api_keys (line 3): upgrade it")
	goesBy(t, first, 5)
	goesBy(t, old, 8)
	run(t, "members", "--addr", first.http).wants(t, 0, "warning: n2 does not support api_keys (line 3)")
	run(t, "policy", "show", "--addr", first.http).wants(t, 0, "n2 does not support api_keys (line 3)")
	waitFor(t, "a line in the log", func() bool { return first.line("does not support fields of the current policies") != "" })
	if code, _ := old.terminate(t); code != 0 {
		t.Errorf("exit code %d after SIGTERM", code)
	}
	updated := start(t, slices.Concat(args, []string{"--name", "n2", "--join", first.gossip})...)
	agreed(t, first, updated)
	goesBy(t, updated, 5)
	run(t, "policy", "apply", file(t, "more.yaml", keysOf(6)), "--addr", first.http).wants(t, 0, "revision 3 (", "up to date")
}

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/release"
)

// keysOf is a text with a word that release 0.1 does not know, and one policy.
func keysOf(burst int) string { return burstOf(burst) + "api_keys: {shadow: true}\n" }

// TestLanguageOfReleases: what validate --for says of a released version is what the program of that version says itself.
func TestLanguageOfReleases(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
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
		t.Run(release.Name(commit), func(t *testing.T) {
			t.Parallel()
			if r := run(t, "policy", "validate", "--for", commit, file(t, "old.yaml", burstOf(1))); r.code != 0 {
				t.Fatalf("%s\nif its level is not known, add it to releases in cmd/internal/command/versions/level.go", r.stderr)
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
				run(t, "policy", "apply", file(t, "new.yaml", keysOf(1)), "--addr", old.start(t).http).
					wants(t, 1, "runs an older version that does not support api_keys")
			} else {
				r.wants(t, 0, "new.yaml: works with")
				// The release finds the level in this version's line. It refuses levels above its own.
				line := strings.TrimRight(run(t, "version").stdout, "0123456789\n") + "2"
				old.run(t, "policy", "validate", "--for", line, file(t, "new.yaml", keysOf(1))).
					wants(t, 1, "new.yaml:3:1: api_keys")
			}
		})
	}
}

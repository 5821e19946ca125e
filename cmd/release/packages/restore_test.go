//go:build linux

package packages_test

import (
	"os"
	"strings"
	"testing"
)

// TestRestoreRecipe runs the guide's commands as root, and the service as its own user.
func TestRestoreRecipe(t *testing.T) {
	page, err := os.ReadFile("../../drossel/docs/guides/backup.md")
	if err != nil {
		t.Fatal(err)
	}
	r, dpkg := debianRoot(t)
	dpkg("--install", newer[0])
	r.write(t, "etc/drossel/policies.yaml",
		"{version: 1, policies: {api: {key: [user], limits: [{quota: 10/year}], usage: true}}}", 0o644)
	d := r.serve(t, anyPorts...).ready(t)
	recipe := func(first string) {
		t.Helper()
		_, script, found := strings.Cut(string(page), "```\n"+first)
		script, _, _ = strings.Cut(first+script, "```")
		cmd := r.command(t, "/bin/sh", "-ec", script)
		cmd.SysProcAttr.Credential = nil
		cmd.Env = []string{"PATH=/usr/bin", "DROSSEL_ADDR=" + d.http}
		if out, err := cmd.CombinedOutput(); err != nil || !found {
			t.Fatalf("%s%v: %s", script, err, out)
		}
	}
	r.run(t, "check", "api", "ann", "--cost", "4", "--addr", d.http)
	d.stop(t) // writes the usage events
	d = r.serve(t, anyPorts...).ready(t)
	recipe("drossel state backup")
	if events := r.read(t, "usage.jsonl"); !strings.Contains(events, `"value":"4"`) {
		t.Errorf("usage events: %s", events)
	}
	r.run(t, "check", "api", "bob", "--cost", "7", "--addr", d.http)
	d.stop(t)
	recipe("systemctl stop")
	if events := r.read(t, "last-usage.jsonl"); !strings.Contains(events, `"value":"7"`) {
		t.Errorf("usage events after the backup: %s", events)
	}

	dpkg("--purge", "drossel")
	dpkg("--install", newer[0]) // with another secret
	r.answers(t)
	recipe("systemctl stop")
	d = r.serve(t, append([]string{"--policy", "/var/lib/drossel/restored-policies.yaml"}, anyPorts...)...).ready(t)
	if _, out := r.run(t, "check", "api", "ann", "--addr", d.http); !strings.Contains(out, "5 of 10") {
		t.Errorf("after the restore: %s", out)
	}
	d.stop(t)
}

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

const yearlyBilled = "{version: 1, policies: {api: {key: [user], limits: [{quota: 10/year}], usage: true}}}"

// TestStateWithoutShellOrTemporaryFiles moves state and usage events through pipes, as in a container.
func TestStateWithoutShellOrTemporaryFiles(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	dir := t.TempDir()
	limits := file(t, "limits.yaml", yearlyBilled)
	with := func(stdin string) command {
		return command{env: []string{"TMPDIR=" + filepath.Join(dir, "missing")}, stdin: strings.NewReader(stdin)}
	}
	d := with("").start(t, "--data-dir", dir, "--policy", limits)
	run(t, "check", "api", "ann", "--cost", "4", "--addr", d.http).wants(t, 0)
	backup := with("").run(t, "state", "backup", "-", "--addr", d.http).stdout
	d.terminate(t)
	for _, saved := range []string{backup, with("").run(t, "state", "export", dir, "-").stdout} {
		restored := filepath.Join(t.TempDir(), "new")
		with(saved).run(t, "state", "verify", "-").wants(t, 0)
		with("").run(t, "state", "import", "-", restored).wants(t, 2, "pass -i")
		with(saved[:len(saved)-1]).run(t, "state", "import", "-", restored).wants(t, 2, "nothing was imported")
		with(saved).run(t, "state", "import", "-", restored).wants(t, 0)
		d := start(t, "--data-dir", restored, "--policy", limits)
		run(t, "check", "api", "ann", "--addr", d.http).wants(t, 0, "5 of 10")
	}

	events := run(t, "meter", "export", dir).stdout
	for _, path := range []string{"-", dir, filepath.Join(dir, "usage", "events", "*.jsonl")} {
		with(events).run(t, "meter", "verify", path).wants(t, 0, " 4 ", "events: 1;")
	}
	run(t, "meter", "verify", t.TempDir()).wants(t, 2, "nothing to verify")
	with(events[:20]+"\n"+events).run(t, "meter", "export", "-").wants(t, 2, "-:1")
	if r := with(events+events[:20]).run(t, "meter", "export", "-"); r.code != 0 || r.stdout != events {
		t.Errorf("with an unfinished line: %+v", r)
	}

	d = start(t, "--data-dir", dir, "--policy", limits, "--usage-interval", "15m")
	run(t, "check", "api", "ann", "--addr", d.http).wants(t, 0)
	run(t, "meter", "export", dir).wants(t, 0)
	d.kill(t)
	run(t, "meter", "export", dir).wants(t, 2, "incomplete")
	run(t, "meter", "verify", dir).wants(t, 1, "incomplete")
}

func TestSecretsInEnvironment(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const secret = "a-secret-of-more-than-thirty-two-bytes"
	limits := file(t, "limits.yaml", yearlyBilled)
	serve := func(value, dir, want string, flags ...string) {
		t.Helper()
		c := command{env: []string{"DROSSEL_SECRET=" + value}}
		d := c.start(t, append(flags, "--data-dir", dir, "--policy", limits)...)
		run(t, "check", "api", "ann", "--addr", d.http).wants(t, 0, want)
		d.terminate(t)
		if log := d.stderr.String(); strings.Contains(log, secret) {
			t.Errorf("the secret is in the log:\n%s", log)
		}
	}
	refuse := func(dir string) {
		t.Helper()
		c := command{env: []string{"DROSSEL_SECRET=" + secret}}
		r := c.run(t, "serve", "--gossip", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--http", "127.0.0.1:0",
			"--cluster-name", t.Name(), "--data-dir", dir, "--policy", limits)
		r.wants(t, 1, "records no secret", "drossel secret adopt")
	}
	dir := t.TempDir()
	serve(secret, dir, "9 of")
	serve(secret+"\n", dir, "8 of")
	serve("other-"+secret, dir, "7 of", "--secret-file", file(t, "secret", secret))

	dir = t.TempDir()
	serve("", dir, "9 of")
	refuse(dir)
	if err := os.Remove(filepath.Join(dir, "origin.json")); err != nil { // as with release 0.5
		t.Fatal(err)
	}
	refuse(dir)
	adopted := filepath.Join(t.TempDir(), "secret")
	run(t, "secret", "adopt", adopted, "--cluster-name", t.Name()).wants(t, 0)
	text, err := os.ReadFile(adopted)
	if err != nil {
		t.Fatal(err)
	}
	serve(string(text), dir, "8 of")
}

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestSecretIsReplaced replaces the secret of three daemons under load, by the commands that people use. After each step one daemon gets the new file,
// and another is replaced by one that starts with it, while the third still has the old one. No check notices any of that, and in the end nobody is
// let in by the first secret.
func TestSecretIsReplaced(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	begun := time.Now()
	dir := t.TempDir()
	master, first := filepath.Join(dir, "master"), []byte("any\nbytes \x00\xff of a secret\r\n\n")
	copies, fileOf := 0, make(map[string]string) // by name of the daemon
	put := func(name string, text []byte) {
		t.Helper()
		if err := os.WriteFile(name, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	now := func() []byte {
		t.Helper()
		text, err := os.ReadFile(master)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	put(master, first)
	base := append([]string{"--policy", file(t, "limits.yaml", policies), "--peer-tls", "required"}, patient...)
	r := new(roster)
	own := func(name string) []string { // the flags of a daemon that starts with the file as it is now
		copies++
		fileOf[name] = filepath.Join(dir, fmt.Sprint("copy-", copies))
		put(fileOf[name], now())
		return append([]string{"--secret-file", fileOf[name]}, base...)
	}
	for i := range 3 {
		name := fmt.Sprint("n", i+1)
		args := append([]string{"--name", name}, own(name)...)
		if i > 0 {
			args = append(args, "--join", r.now[0].gossip)
		}
		r.now = append(r.now, startSwift(t, args...))
	}
	agreed(t, r.now...)
	r.begin(t, 60)
	client := newWeb(t)
	update := func(d *daemon, step int) {
		t.Helper()
		put(fileOf[d.name], now())
		waitFor(t, d.name+" to read its secret again", func() bool { return client.metrics(t, d)["drossel_secret_step"] == float64(step) })
	}
	for i, step := range []string{"add", "use", "remove"} {
		run(t, "secret", step, master).wants(t, 0, master, "Copy the file to all nodes")
		run(t, "secret", step, master).wants(t, 0) // again
		update(r.now[1], (i+1)%3)
		r.step(t, step+", replace "+r.now[0].name, func() {
			name := r.leave(t)
			r.args = own(name)
			r.join(t, name)
		})
		agreed(t, r.now...)
		update(r.now[1], (i+1)%3)
	}
	r.exact(t, begun)
	for _, d := range r.now {
		if line := d.line("level=ERROR"); line != "" {
			t.Errorf("%s: %s", d.name, line)
		}
	}
	put(master, first)
	old := start(t, append(own("old"), "--name", "old", "--join", r.now[0].gossip, "--join-timeout", "1s")...)
	if list, _ := old.members(t); len(list) != 1 {
		t.Errorf("with the first secret one still meets %+v", list)
	}
}

// TestSecretSteps calls the commands wrongly.
func TestSecretSteps(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	name := file(t, "secret", "0123456789abcdef\n")
	run(t, "secret", "use", name).wants(t, 1, "add one first")
	run(t, "secret", "add", name+".no").wants(t, 2, name+".no")
	run(t, "secret", "add", file(t, "short", "short\n")).wants(t, 2, "5 bytes", "at least 16")
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(name, link); err != nil {
		t.Fatal(err)
	}
	run(t, "secret", "add", link).wants(t, 0, "a new secret is added", "drossel secret use "+link)
	text, err := os.ReadFile(name)
	if err != nil || !strings.Contains(string(text), "\nadded ") {
		t.Errorf("%v: the file behind the link has %d bytes without a new secret", err, len(text))
	}
	run(t, "secret", "remove", name).wants(t, 1, "use it first")
	if left, err := os.ReadDir(filepath.Dir(name)); err != nil || len(left) != 1 {
		t.Errorf("files are left behind: %v, %v", left, err)
	}
	if info, err := os.Stat(name); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the file now: %v, %v", info.Mode(), err)
	}
}

//go:build linux

package packages_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// root is the folder of a system of its own, with just the programs that the scripts of packages call. Nothing outside is changed.
type root string

// systemctl notes how it is called. No systemd runs in the root, so the real one is only asked what works without.
const systemctl = `#!/bin/sh
echo "$*" >>/calls
case "$*" in
*preset*) SYSTEMD_OFFLINE=1 exec systemctl.real "$@" ;;
*is-enabled*) echo enabled ;;
esac
`

func newRoot(t *testing.T, programs ...string) root {
	t.Helper()
	if os.Getuid() != 0 {
		machine.Lacks(t, "the right to change the root of a process", "run as root on Linux")
	}
	r := root(filepath.Join(t.TempDir(), "root"))
	for _, folder := range []string{"usr/bin", "usr/sbin", "usr/lib", "usr/lib64", "etc", "dev", "tmp", "run/systemd/system", "var/lib"} {
		r.must(t, os.MkdirAll(r.path(folder), 0o755))
	}
	for _, name := range []string{"bin", "sbin", "lib", "lib64"} {
		r.must(t, os.Symlink("usr/"+name, r.path(name)))
	}
	r.write(t, "dev/null", "", 0o666)
	for _, name := range append(programs, "sh", "env", "chgrp", "chmod", "cp", "mv", "rm", "systemctl", "systemd-sysusers") {
		r.program(t, name)
	}
	r.must(t, os.Rename(r.path("usr/bin/systemctl"), r.path("usr/bin/systemctl.real")))
	r.write(t, "usr/bin/systemctl", systemctl, 0o755)
	return r
}

func (r root) path(name string) string { return filepath.Join(string(r), name) }

func (r root) must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r root) write(t *testing.T, name, text string, mode os.FileMode) {
	t.Helper()
	r.must(t, os.WriteFile(r.path(name), []byte(text), mode))
	r.must(t, os.Chmod(r.path(name), mode))
}

func (r root) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(r.path(name))
	r.must(t, err)
	return string(text)
}

func (r root) has(name string) bool {
	_, err := os.Lstat(r.path(name))
	return err == nil
}

// copy copies files and folders of this machine to the same places.
func (r root) copy(t *testing.T, names ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "cp", append([]string{"-rL", "--parents", "-t", string(r)}, names...)...).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, out)
	}
}

var library = regexp.MustCompile(`/\S+`)

// program copies a program, and the libraries that it needs.
func (r root) program(t *testing.T, name string) {
	t.Helper()
	path := machine.Program(t, name)
	r.copy(t, path)
	libraries, _ := exec.CommandContext(t.Context(), "ldd", path).Output() // a script has none
	for line := range strings.Lines(string(libraries)) {
		if from := library.FindString(line); from != "" {
			r.copy(t, from)
		}
	}
}

// install runs a package manager of this machine for the root, and returns how it has called systemctl.
func (r root) install(t *testing.T, name string, args ...string) (calls string) {
	t.Helper()
	os.Remove(r.path("calls"))
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/", "DROSSEL_CONFIG=/not/there"} // the last one is a user's own
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	t.Logf("%v\n%s", cmd, out)
	if !r.has("calls") {
		return ""
	}
	return r.read(t, "calls")
}

// ids returns those of the user drossel.
func (r root) ids(t *testing.T) (user, group uint32) {
	t.Helper()
	for line := range strings.Lines(r.read(t, "etc/passwd")) {
		if f := strings.Split(line, ":"); f[0] == "drossel" && len(f) > 3 {
			u, err := strconv.ParseUint(f[2], 10, 32)
			r.must(t, err)
			g, err := strconv.ParseUint(f[3], 10, 32)
			r.must(t, err)
			return uint32(u), uint32(g)
		}
	}
	t.Fatal("there is no user drossel")
	return 0, 0
}

// command is a command in the root, as the user of the service.
func (r root) command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	machine.EndWithTests(cmd)
	user, group := r.ids(t)
	cmd.SysProcAttr.Chroot, cmd.SysProcAttr.Credential = string(r), &syscall.Credential{Uid: user, Gid: group}
	cmd.Dir, cmd.Env = "/", []string{}
	return cmd
}

// run runs the program in the root, and returns its exit code and what it prints.
func (r root) run(t *testing.T, args ...string) (int, string) {
	t.Helper()
	var out bytes.Buffer
	cmd := r.command(t, append([]string{"/usr/bin/drossel"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String()
}

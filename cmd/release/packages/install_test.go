//go:build linux

package packages_test

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

const (
	settings = "etc/drossel/drossel.yaml"
	token    = "etc/drossel/admin.token"
	secret   = "etc/drossel/secret"
	enabled  = "etc/systemd/system/multi-user.target.wants/drossel.service"
)

// isClosed checks that only root and the service can read the folder and the two secrets, and returns these.
func (r root) isClosed(t *testing.T) (secrets [2]string) {
	t.Helper()
	_, group := r.ids(t)
	for name, want := range map[string]os.FileMode{"etc/drossel": os.ModeDir | 0o750, token: 0o640, secret: 0o640} {
		info, err := os.Stat(r.path(name))
		r.must(t, err)
		if s := info.Sys().(*syscall.Stat_t); info.Mode() != want || s.Uid != 0 || s.Gid != group {
			t.Errorf("%s: %v of %d:%d, want %v of 0:%d", name, info.Mode(), s.Uid, s.Gid, want, group)
		}
	}
	secrets = [2]string{r.read(t, token), r.read(t, secret)}
	if len(secrets[0]) < 30 || len(secrets[1]) < 30 || secrets[0] == secrets[1] {
		t.Error("the token and the secret are not two random texts")
	}
	return secrets
}

// edited changes the settings as an administrator does.
func (r root) edited(t *testing.T) (text string) {
	t.Helper()
	text = r.read(t, settings) + "log-level: warn\n"
	r.write(t, settings, text, 0o644)
	return text
}

// wants checks that lines are among the calls of systemctl, in this order.
func wants(t *testing.T, calls string, lines ...string) {
	t.Helper()
	rest := "\n" + calls
	for _, line := range lines {
		_, after, found := strings.Cut(rest, "\n"+line+"\n")
		if !found {
			t.Errorf("systemctl %s is not called in its turn:\n%s", line, calls)
			return
		}
		rest = "\n" + after
	}
}

// status is what dpkg knows of a system that has nothing but systemd.
const status = `Package: systemd
Status: install ok installed
Priority: important
Maintainer: nobody <nobody@localhost>
Architecture: all
Version: 252
Description: stands for the one of a real system

`

func debianRoot(t *testing.T) (r root, dpkg func(args ...string) string) {
	t.Helper()
	program := machine.Program(t, "dpkg")
	r = newRoot(t, "deb-systemd-helper", "deb-systemd-invoke", "perl")
	modules, err := exec.CommandContext(t.Context(), "perl", "-e", `print join "\n", grep { -d && m{/perl-base$} } @INC`).Output()
	r.must(t, err)
	r.copy(t, strings.Fields(string(modules))...)
	for _, folder := range []string{"info", "updates", "triggers"} {
		r.must(t, os.MkdirAll(r.path("var/lib/dpkg/"+folder), 0o755))
	}
	r.write(t, "var/lib/dpkg/status", status, 0o644)
	return r, func(args ...string) string {
		t.Helper()
		// Container images often configure dpkg to answer its own prompts.
		options := []string{"--refuse-confold,confdef,confnew", "--root=" + string(r), "--log=" + r.path("dpkg.log")}
		return r.install(t, program, append(options, args...)...)
	}
}

// TestDebian installs the .deb, upgrades, removes and purges it.
func TestDebian(t *testing.T) {
	r, dpkg := debianRoot(t)
	calls := dpkg("--install", older[0])
	wants(t, calls, "--system daemon-reload", "--quiet --system start drossel.service")
	if !r.has(enabled) {
		t.Error("the service is not enabled")
	}
	secrets := r.isClosed(t)
	r.answers(t)
	text := r.edited(t)

	calls = dpkg("--install", newer[0])
	wants(t, calls, "--system daemon-reload", "--quiet --system restart drossel.service")
	stays := func(after string) {
		t.Helper()
		if r.isClosed(t) != secrets {
			t.Errorf("%s the token or the secret is another", after)
		}
		if r.read(t, settings) != text {
			t.Errorf("%s the settings are others", after)
		}
		if left, err := os.ReadDir(r.path("var/lib/drossel")); err != nil || len(left) == 0 {
			t.Errorf("%s the data is gone: %v", after, err)
		}
	}
	stays("after an upgrade")
	r.answers(t)

	wants(t, dpkg("--remove", "drossel"), "stop drossel.service", "--system daemon-reload")
	if r.has("usr/bin/drossel") {
		t.Error("the program is there after it was removed")
	}
	stays("after a removal")
	dpkg("--install", newer[0])
	stays("after a second installation")
	r.answers(t)

	dpkg("--purge", "drossel")
	for _, name := range []string{"etc/drossel", "var/lib/drossel", enabled} {
		if r.has(name) {
			t.Errorf("%s is there after a purge", name)
		}
	}
}

func fedoraRoot(t *testing.T) (r root, rpm func(args ...string) string) {
	t.Helper()
	program := machine.Program(t, "rpm")
	r = newRoot(t)
	r.must(t, os.MkdirAll(r.path("usr/lib/systemd/system-preset"), 0o755))
	r.write(t, "usr/lib/systemd/system-preset/99-default-disable.preset", "disable *\n", 0o644) // as Fedora has it
	options := []string{"--root", string(r), "--nodeps"}                                        // the root has programs, and no packages of them
	if exec.CommandContext(t.Context(), program, "--force-debian", "--version").Run() == nil {
		options = append(options, "--force-debian") // Debian's rpm wants to hear that it is meant
	}
	return r, func(args ...string) string {
		t.Helper()
		return r.install(t, program, append(options, args...)...)
	}
}

// TestFedora installs the .rpm, upgrades and removes it.
func TestFedora(t *testing.T) {
	r, rpm := fedoraRoot(t)
	calls := rpm("--install", older[1])
	wants(t, calls, "--no-reload preset drossel.service", "daemon-reload")
	if strings.Contains(calls, "start") || r.has(enabled) {
		t.Errorf("it is started though no administrator has said so:\n%s", calls)
	}
	secrets := r.isClosed(t)
	r.answers(t)
	text := r.edited(t)

	calls = rpm("--upgrade", newer[1])
	wants(t, calls, "daemon-reload", "try-restart drossel.service")
	if strings.Contains(calls, "preset") || strings.Contains(calls, "disable") {
		t.Errorf("an upgrade changes whether the service is enabled:\n%s", calls)
	}
	if r.isClosed(t) != secrets || r.read(t, settings) != text {
		t.Error("an upgrade changes the token, the secret or the settings")
	}
	r.answers(t)

	wants(t, rpm("--erase", "drossel"), "--no-reload disable --now drossel.service", "daemon-reload")
	if r.has("usr/bin/drossel") {
		t.Error("the program is there after it was removed")
	}
	if r.isClosed(t) != secrets || r.read(t, settings+".rpmsave") != text || !r.has("var/lib/drossel") {
		t.Error("a removal changes the token, the secret, the settings or the data")
	}
	rpm("--install", newer[1])
	if r.isClosed(t) != secrets {
		t.Error("after a second installation the token or the secret is another")
	}
}

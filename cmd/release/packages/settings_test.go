//go:build linux

package packages_test

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/files"
)

const (
	policyFile  = "etc/drossel/policies.yaml"
	policyTests = "etc/drossel/policies_test.yaml"
	editedText  = "# edited\n"
)

var settingsFiles = []string{settings, policyFile, policyTests}

// formerPackage builds a package that declares its settings as releases 0.5 and 0.6 do. All of its
// defaults differ from the current ones.
func formerPackage(t *testing.T, format string) string {
	t.Helper()
	dir := t.TempDir()
	source := filepath.Join(dir, "default")
	if err := os.WriteFile(source, []byte("# a former default\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	info := nfpm.WithDefaults(&nfpm.Info{Name: "drossel", Version: "0.5.0", Arch: runtime.GOARCH, Maintainer: "nobody"})
	for _, name := range settingsFiles {
		file := &files.Content{Source: source, Destination: "/" + name, Type: files.TypeConfigNoReplace}
		info.Contents = append(info.Contents, file)
	}
	packager, err := nfpm.Get(format)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(filepath.Join(dir, "former."+format))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := packager.Package(info, f); err != nil {
		t.Fatal(err)
	}
	return f.Name()
}

func (r root) editAll(t *testing.T) {
	t.Helper()
	for _, name := range settingsFiles {
		r.write(t, name, editedText, 0o644)
	}
}

func (r root) wantEdited(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if got := r.read(t, name); got != editedText {
			t.Errorf("%s was replaced with %.40q", name, got)
		}
	}
}

// TestDebianKeepsFormerConffiles runs dpkg without a terminal, where a prompt is an error.
func TestDebianKeepsFormerConffiles(t *testing.T) {
	r, dpkg := debianRoot(t)
	former := formerPackage(t, "deb")
	dpkg("--install", former)
	r.editAll(t)
	for _, version := range []string{newer[0], former, newer[0]} { // with a rollback
		dpkg("--install", version)
		r.wantEdited(t, settingsFiles...)
	}
	dpkg("--remove", "drossel")
	r.wantEdited(t, settingsFiles...)
	dpkg("--purge", "drossel")
	if r.has("etc/drossel") {
		t.Error("a purge leaves /etc/drossel")
	}
}

// TestDebianCopiesDefaultsOnce covers files that were provisioned before the installation, or deleted after it.
func TestDebianCopiesDefaultsOnce(t *testing.T) {
	r, dpkg := debianRoot(t)
	r.must(t, os.MkdirAll(r.path("etc/drossel"), 0o755))
	r.write(t, settings, editedText, 0o644)
	r.must(t, os.Symlink("not-yet-mounted.yaml", r.path(policyFile)))
	dpkg("--install", older[0])
	r.must(t, os.Remove(r.path(policyTests)))
	dpkg("--install", newer[0])
	r.wantEdited(t, settings)
	if _, err := os.Readlink(r.path(policyFile)); err != nil {
		t.Errorf("a symbolic link was replaced: %v", err)
	}
	if r.has(policyTests) {
		t.Error("an upgrade restores a deleted file")
	}
}

func TestFedoraKeepsEditedSettings(t *testing.T) {
	r, rpm := fedoraRoot(t)
	rpm("--install", formerPackage(t, "rpm"))
	r.editAll(t)
	rpm("--upgrade", newer[1])
	r.wantEdited(t, settingsFiles...)
}

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/zip"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestModuleFiles checks that the go command accepts the names and sizes of the files as a module.
func TestModuleFiles(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	if _, err := zip.CheckDir(checkout(t)); err != nil {
		t.Errorf("the repository is not a valid module: %v", err)
	}
}

// newcomer returns the environment of a user who has only Go. Installed programs and downloaded
// modules go to a temporary directory. The module proxy is the local download cache, so it serves
// the dependencies of Drossel but not Drossel itself.
func newcomer(t *testing.T) []string {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "go", "mod", "download").CombinedOutput(); err != nil {
		t.Logf("go mod download: %v: %s", err, out)
		machine.Lacks(t, "the modules that this one requires", "run go mod download, with access to a module proxy")
	}
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOMODCACHE", "GOCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	modules, cache, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	home := t.TempDir()
	return []string{
		"HOME=" + home,
		"GOPATH=" + filepath.Join(home, "go"),
		"GOMODCACHE=" + filepath.Join(home, "go", "pkg", "mod"),
		"GOBIN=" + filepath.Join(home, "go", "bin"),
		"GOCACHE=" + cache,
		"GOENV=off", "GOWORK=off", "GOTOOLCHAIN=local", "GOSUMDB=off", "GOPRIVATE=", "GONOPROXY=none",
		"GOPROXY=file://" + filepath.ToSlash(modules) + "/cache/download",
		"CGO_ENABLED=0", // the user has no C compiler
		// Compiled packages are reused in any directory and by releases, linking is faster, and the test can
		// delete the modules.
		"GOFLAGS=-trimpath -ldflags=-w -modcacherw",
		"PATH=" + filepath.Join(home, "go", "bin") + string(filepath.ListSeparator) + os.Getenv("PATH"),
	}
}

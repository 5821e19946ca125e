package packages_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/cmd/release/packages"
)

// binary is the program, and older and newer are the packages of two versions of it: a .deb and an .rpm each.
var (
	binary       string
	older, newer []string
)

func TestMain(m *testing.M) {
	folder, err := os.MkdirTemp("", "drossel-packages-test-")
	if err == nil {
		err = prepare(folder)
	}
	code := 1
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	} else {
		code = m.Run()
	}
	os.RemoveAll(folder)
	os.Exit(code)
}

// input is what all packages here are built from.
func input(version string) packages.Input {
	beside := func(name string) string { return filepath.Join(filepath.Dir(binary), name) }
	return packages.Input{
		Version: version, Arch: runtime.GOARCH, Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Binary: binary,
		Manuals:     []string{beside("drossel.1")},
		Completions: map[string]string{"bash": beside("bash"), "zsh": beside("zsh"), "fish": beside("fish")},
		Notices:     []string{beside("NOTICES")},
	}
}

func prepare(folder string) (err error) {
	binary = filepath.Join(folder, "program")
	build := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", binary, "./cmd/drossel")
	build.Dir = filepath.Join("..", "..", "..")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", build, err, out)
	}
	for _, name := range []string{"drossel.1", "bash", "zsh", "fish", "NOTICES"} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte("a text\n"), 0o600); err != nil {
			return err
		}
	}
	if older, err = packages.Build(input("1.2.3"), folder); err != nil {
		return err
	}
	newer, err = packages.Build(input("1.3.0-rc.1"), folder)
	return err
}

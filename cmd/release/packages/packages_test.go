package packages_test

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/cmd/release/packages"
)

// TestReproducibleBuild checks that building the packages again, elsewhere and later, produces the same bytes.
func TestReproducibleBuild(t *testing.T) {
	again, err := packages.Build(input("1.2.3"), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if len(again) != 2 || filepath.Base(again[0]) != "drossel_1.2.3_"+runtime.GOARCH+".deb" || filepath.Ext(again[1]) != ".rpm" {
		t.Fatalf("the packages are %q", again)
	}
	for i, name := range again {
		one, err := os.ReadFile(older[i])
		if err != nil {
			t.Fatal(err)
		}
		other, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(one, other) {
			t.Errorf("two builds of %s differ", filepath.Base(name))
		}
	}
}

// TestInvalidInput checks that all errors are reported at once, and that no package is written.
func TestInvalidInput(t *testing.T) {
	folder := t.TempDir()
	in := packages.Input{
		Version: "v1.2.3", Arch: runtime.GOARCH, Time: time.Time{}, Binary: "packages_test.go", Manuals: []string{"drossel"},
		Completions: map[string]string{"tcsh": "x"},
	}
	_, err := packages.Build(in, folder)
	if err == nil {
		t.Fatal("it is built")
	}
	for _, want := range []string{`"v1.2.3"`, "time", "not a Linux binary", "drossel.1", `"tcsh"`} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in: %v", want, err)
		}
	}
	in = input("1.2.3")
	in.Arch = map[string]string{"amd64": "arm64", "arm64": "amd64"}[runtime.GOARCH]
	if _, err := packages.Build(in, folder); err == nil || !strings.Contains(err.Error(), "is a program for") {
		t.Errorf("a program for another processor: %v", err)
	}
	in = input("1.2.3")
	in.Manuals = []string{filepath.Join(folder, "missing.1")}
	if _, err := packages.Build(in, folder); err == nil || !strings.Contains(err.Error(), "missing.1") {
		t.Errorf("a manual page that is not there: %v", err)
	}
	if left, _ := os.ReadDir(folder); len(left) != 0 {
		t.Errorf("%v are written", left)
	}
}

// TestLicense: the packages have the licence of the repository.
func TestLicense(t *testing.T) {
	packed, err := os.ReadFile("files/LICENSE")
	if err != nil {
		t.Fatal(err)
	}
	top, err := os.ReadFile("../../../LICENSE")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(packed, top) {
		t.Error("files/LICENSE is not that of the repository: copy it")
	}
}

package machine

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

//go:embed programs.txt
var programs string

// debianPackage returns the Debian package that contains a program, or "" if there is none.
func debianPackage(program string) string {
	for line := range strings.Lines(programs) {
		if f := strings.Fields(line); len(f) == 2 && f[0] == program {
			return f[1]
		}
	}
	return ""
}

// Program returns the path of a program. If it is not installed, Program calls [Lacks]. If Debian
// has no package for it, the test is skipped even in a full run.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	switch pkg := debianPackage(name); {
	case err == nil:
	case pkg == "":
		Skip(t, name, "install it; Debian has no package for it")
	default:
		Lacks(t, name, "install it (Debian: "+pkg+")")
	}
	return path
}

// Lacks ends a test because a prerequisite is missing: what names the prerequisite, and how
// explains how to get it. The test is skipped, or fails if DROSSEL_TEST_NEEDS is "all".
func Lacks(t testing.TB, what, how string) {
	t.Helper()
	if os.Getenv("DROSSEL_TEST_NEEDS") == "all" {
		t.Fatalf("needs %s: %s", what, how)
	}
	Skip(t, what, how)
}

// Skip is like [Lacks], for a prerequisite that even a full run may lack. It records the reason in the
// file DROSSEL_TEST_SKIPS for the summary of test/run.
func Skip(t testing.TB, what, how string) {
	t.Helper()
	appendLine(t, "DROSSEL_TEST_SKIPS", what+": "+how)
	t.Skipf("needs %s: %s", what, how)
}

// appendLine appends the package's directory and text to the file that an environment variable
// names. It does nothing if the variable is unset.
func appendLine(t testing.TB, variable, text string) {
	t.Helper()
	name := os.Getenv(variable)
	if name == "" {
		return
	}
	folder, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := fmt.Fprintf(f, "%s\t%s\n", folder, text); err != nil {
		t.Fatal(err)
	}
}

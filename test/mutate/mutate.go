package mutate

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// A Mutant is a deliberate bug that a test must detect.
type Mutant struct {
	// Rule describes the bug.
	Rule string
	// Package is the directory of the test, relative to the directory that is passed to Run.
	Package string
	// Test is the test that must fail, or a subtest such as "TestModel/lease". Tests whose names
	// continue with an underscore are run too.
	Test string
	// Args are additional arguments for the test binary.
	Args []string
	// Edits introduce the bug.
	Edits []Edit
}

// An Edit replaces Old with New in a source file. Old must occur exactly once.
type Edit struct{ File, Old, New string }

// Run builds each mutant from a copy of the source, and checks that its test fails. Files and
// packages are relative to dir. Only test/run --all runs mutants, and never with the race detector.
//
// The subtest "edits" only checks that all edits still apply, which is quick, so every mode runs it.
func Run(t *testing.T, dir string, mutants []Mutant) {
	t.Helper()
	machine.SkipRace(t)
	root, err := filepath.Abs(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Run("edits", func(t *testing.T) {
		for _, m := range mutants {
			if _, err := m.edited(root); err != nil {
				t.Errorf("%s: %v", m.Rule, err)
			}
		}
	})
	running := make(chan struct{}, 2)
	for _, m := range mutants {
		t.Run(m.Rule, func(t *testing.T) {
			machine.Exhaustive(t)
			t.Parallel()
			running <- struct{}{}
			defer func() { <-running }()
			m.mustFail(t, root)
		})
	}
}

func (m Mutant) mustFail(t *testing.T, root string) {
	binary, err := m.build(t, root)
	if err != nil {
		t.Fatal(err)
	}
	name := strings.ReplaceAll(m.Test, " ", "_")
	pattern := "^" + strings.Replace(name, "/", "$/^", 1) + "(_|$)"
	args := append([]string{"-test.run", pattern, "-test.timeout", "30m"}, m.Args...)
	run := exec.CommandContext(t.Context(), binary, args...)
	run.Dir = filepath.Join(root, m.Package)
	out, err := run.CombinedOutput()
	switch {
	case err == nil:
		t.Errorf("%s did not detect the mutant", m.Test)
	case !strings.Contains(string(out), "--- FAIL: "+name):
		t.Errorf("%s exited without reporting a failure: %v\n%s", m.Test, err, out)
	default:
		t.Logf("%s: %s", m.Test, lastMessage(string(out)))
	}
}

// build compiles the mutated test binary and returns its path.
func (m Mutant) build(t *testing.T, root string) (binary string, err error) {
	machine.TrackSource()
	dir := t.TempDir()
	overlay, err := m.overlay(root, dir)
	if err != nil {
		return "", err
	}
	binary = filepath.Join(dir, "mutant.test")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay,
		"-o", binary, "./"+m.Package)
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("does not compile: %w\n%s", err, out)
	}
	return binary, nil
}

// edited returns the contents of the mutated files, by file name.
func (m Mutant) edited(root string) (texts map[string]string, err error) {
	texts = make(map[string]string)
	for _, e := range m.Edits {
		text, changed := texts[e.File]
		if !changed {
			b, err := os.ReadFile(filepath.Join(root, e.File))
			if err != nil {
				return nil, err
			}
			text = string(b)
		}
		if n := strings.Count(text, e.Old); n != 1 {
			return nil, fmt.Errorf("%s has this text %d times, want once: %s", e.File, n, e.Old)
		}
		texts[e.File] = strings.Replace(text, e.Old, e.New, 1)
	}
	return texts, nil
}

// overlay writes the mutated files to dir, and returns the path of a file for go build -overlay.
func (m Mutant) overlay(root, dir string) (string, error) {
	texts, err := m.edited(root)
	if err != nil {
		return "", err
	}
	replace := make(map[string]string)
	for file, text := range texts {
		changed := filepath.Join(dir, strings.ReplaceAll(file, "/", "+"))
		if err := os.WriteFile(changed, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, file)] = changed
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, b, 0o600)
}

// lastMessage returns the last line that a failed test logged.
func lastMessage(out string) (message string) {
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "    ") && !strings.Contains(line, "--- ") {
			message = strings.TrimSpace(line)
		}
	}
	return message
}

//go:build unix

package atomicfile_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/atomicfile"
)

// existingFile returns a file with the text "old" and mode 0640.
func existingFile(t *testing.T) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := errors.Join(os.WriteFile(name, []byte("old"), 0o600), os.Chmod(name, 0o640)); err != nil {
		t.Fatal(err)
	}
	return name
}

// checkFile checks a file's text and mode, and that it is alone in its directory.
func checkFile(t *testing.T, name, text string, mode os.FileMode) {
	t.Helper()
	got, readErr := os.ReadFile(name)
	info, statErr := os.Stat(name)
	entries, listErr := os.ReadDir(filepath.Dir(name))
	if err := errors.Join(readErr, statErr, listErr); err != nil {
		t.Fatal(err)
	}
	if string(got) != text || info.Mode() != mode || len(entries) != 1 {
		t.Errorf("got %q with mode %v among %v, want only %q with mode %v", got, info.Mode(), entries, text, mode)
	}
}

// writeNew returns a function that writes "new", and then returns result.
func writeNew(result error) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, "new")
		return errors.Join(err, result)
	}
}

func TestWrite(t *testing.T) {
	for _, name := range []string{existingFile(t), filepath.Join(t.TempDir(), "missing")} {
		if err := atomicfile.Write(name, writeNew(nil)); err != nil {
			t.Fatal(err)
		}
		checkFile(t, name, "new", 0o600)
	}
}

func TestFailedWriteKeepsFile(t *testing.T) {
	name := existingFile(t)
	if err := atomicfile.Write(name, writeNew(io.ErrShortWrite)); !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("got %v, want the writer's error", err)
	}
	checkFile(t, name, "old", 0o640)
}

func TestWriteRefusesDirectoryBeforeWriting(t *testing.T) {
	if err := atomicfile.Write(t.TempDir(), writeNew(io.ErrShortWrite)); err == nil || errors.Is(err, io.ErrShortWrite) {
		t.Errorf("got %v, want an error about the directory", err)
	}
}

func TestReplaceKeepsModeAndLink(t *testing.T) {
	name, link := existingFile(t), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.Symlink(name, link), atomicfile.Replace(link, []byte("new"))); err != nil {
		t.Fatal(err)
	}
	checkFile(t, name, "new", 0o640)
}

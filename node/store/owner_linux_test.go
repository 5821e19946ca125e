package store

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestRunAsRootKeepsOwner(t *testing.T) {
	const service = 12345
	dir := t.TempDir()
	if err := os.Chown(dir, service, service); err != nil {
		machine.Lacks(t, "the right to change owners", "run as root")
	}
	s, err := Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(filepath.Join(dir, fileName))
	if err != nil || info.Sys().(*syscall.Stat_t).Uid != service {
		t.Errorf("the database does not belong to the owner of its directory: %v", err)
	}
}

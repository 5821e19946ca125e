package e2e

import (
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

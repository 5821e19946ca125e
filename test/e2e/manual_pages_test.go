package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// The commands of the README and of the pages that it leads to use the addresses that a reader would, so they run in a network namespace of
// their own, where nobody else has them.

// TestPageCommands runs the commands of the other pages in a clone, where drossel is installed. The clone is mounted where this source is, so that go
// needs to compile nothing again.
func TestPageCommands(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	blocks := blocksOf(t, "sh", pages...)
	if len(blocks) < 6 {
		t.Fatalf("%d blocks of commands", len(blocks))
	}
	clone, path := checkout(t), "PATH="+filepath.Dir(swift())+string(filepath.ListSeparator)+os.Getenv("PATH")
	for i, b := range blocks {
		b.text = fmt.Sprintf("mount --bind . %[1]q; cd %[1]q\n", repo(t)) + b.text
		t.Run(fmt.Sprint(b.page, " ", i+1), func(t *testing.T) { b.try(t, clone, path) })
	}
}

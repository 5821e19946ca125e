package store

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// Import cleans nothing up after a failed write, so the directory is as after a kill at that point.
func TestInterruptedImport(t *testing.T) {
	spend := func(n *node.Node, cost int64) policy.Decision {
		d, _ := n.Check(t.Context(), policy.Request{Policy: "p", Key: "ann", Cost: cost})
		return d
	}
	var backup, export, other bytes.Buffer
	source := t.TempDir()
	withStandaloneNode(t, source, func(n *node.Node) {
		_, errBefore := Backup(t.Context(), n, &other)
		_, errPay := n.AddCredits(t.Context(), policy.TopUp{Policy: "p", Key: "ann", Amount: "100", ID: "1"})
		spend(n, 90)
		_, errAfter := Backup(t.Context(), n, &backup)
		if err := errors.Join(errBefore, errPay, errAfter); err != nil {
			t.Fatal(err)
		}
	})
	if _, err := Export(source, &export); err != nil {
		t.Fatal(err)
	}
	const firstJournal = "groups-0000000000000001.journal"
	for name, c := range map[string]struct {
		file    []byte
		blocked string // the file that cannot be written
	}{
		"the policies of a backup": {backup.Bytes(), restoredPoliciesFile},
		"the usage of a backup":    {backup.Bytes(), firstJournal},
		"the usage of an export":   {export.Bytes(), firstJournal},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			wantRefusal := func() {
				t.Helper()
				s, err := Open(dir, nil)
				if err == nil {
					s.Close()
				}
				_, errVerify := Verify(dir)
				_, errExport := Export(dir, io.Discard)
				for _, err := range []error{err, errVerify, errExport} {
					if !errors.Is(err, ErrStore) || !strings.Contains(err.Error(), "repeat drossel state import") {
						t.Fatalf("got %v, want the advice to repeat the import", err)
					}
				}
			}
			obstacle := filepath.Join(dir, c.blocked+".new")
			if err := os.Mkdir(obstacle, dirMode); err != nil {
				t.Fatal(err)
			}
			if _, err := Import(bytes.NewReader(c.file), dir, nil); err == nil {
				t.Fatal("the import has succeeded")
			}
			if err := os.Remove(obstacle); err != nil {
				t.Fatal(err)
			}
			wantRefusal()
			if _, err := Import(bytes.NewReader(other.Bytes()), dir, nil); err != nil {
				t.Fatal(err)
			}
			wantRefusal() // another file does not complete it
			if _, err := Import(bytes.NewReader(c.file), dir, nil); err != nil {
				t.Fatal(err)
			}
			withStandaloneNode(t, dir, func(n *node.Node) {
				if d := spend(n, 1); d.Remaining != 9 {
					t.Errorf("got %+v, want 9 credits left", d)
				}
			})
		})
	}
}

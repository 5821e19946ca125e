package store

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// withStandaloneNode runs a node without a cluster on a directory.
func withStandaloneNode(t *testing.T, dir string, do func(n *node.Node)) {
	t.Helper()
	set, err := policy.Parse("limits.yaml", []byte("{version: 1, policies: {p: {key: [k], limits: {requests: {credits: 0}}}}}"))
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	cfg := node.Config{Name: "n1", Policies: set, Store: s, Groups: s}
	cfg.Ring.Partitions = 7
	n, err := node.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	do(n)
}

func TestStandaloneNodeRecoversItsBalances(t *testing.T) {
	pay := func(n *node.Node, amount string, cost int64, wantLeft int64) {
		t.Helper()
		_, err := n.AddCredits(t.Context(), policy.TopUp{Policy: "p", Key: "ann", Amount: amount, ID: amount})
		d, _ := n.Check(t.Context(), policy.Request{Policy: "p", Key: "ann", Cost: cost})
		if err != nil || d.Remaining != wantLeft {
			t.Fatalf("%d credits are left, want %d: %v", d.Remaining, wantLeft, err)
		}
	}
	damaged, empty := t.TempDir(), t.TempDir()
	var backup bytes.Buffer
	withStandaloneNode(t, damaged, func(n *node.Node) {
		pay(n, "1000", 900, 100)
		if _, err := Backup(t.Context(), n, &backup); err != nil {
			t.Fatal(err)
		}
	})
	if err := os.Truncate(filepath.Join(damaged, fileName), 10_000); err != nil {
		t.Fatal(err)
	}
	for _, givesUp := range []bool{false, true} { // a restart does not end the wait
		withStandaloneNode(t, damaged, func(n *node.Node) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, verdict := n.FindAPIKey(ctx, policy.HashKey("lost")); verdict != policy.KeyUnchecked {
				t.Errorf("a key that may be lost is %v", verdict)
			}
			if !givesUp {
				return
			}
			if err := n.ForgetMember("n1"); err != nil {
				t.Fatal(err)
			}
			pay(n, "2000", 5, 1095)
		})
	}
	withStandaloneNode(t, empty, func(n *node.Node) { pay(n, "2000", 5, 1995) })
	for _, dir := range []string{damaged, empty} {
		for round := range int64(2) {
			if _, err := Import(bytes.NewReader(backup.Bytes()), dir, nil); err != nil {
				t.Fatal(err)
			}
			withStandaloneNode(t, dir, func(n *node.Node) { pay(n, "2000", 1, 2094-round) })
		}
	}
}

func TestBackupRestoresUsageThatDirectoryHasLost(t *testing.T) {
	spend := func(n *node.Node, cost int64) policy.Decision {
		d, _ := n.Check(t.Context(), policy.Request{Policy: "p", Key: "ann", Cost: cost})
		return d
	}
	dir, snapshot := t.TempDir(), t.TempDir()
	withStandaloneNode(t, dir, func(n *node.Node) {
		if _, err := n.AddCredits(t.Context(), policy.TopUp{Policy: "p", Key: "ann", Amount: "100", ID: "1"}); err != nil {
			t.Fatal(err)
		}
		spend(n, 10)
	})
	err := os.CopyFS(snapshot, os.DirFS(dir))
	var backup bytes.Buffer
	withStandaloneNode(t, dir, func(n *node.Node) {
		spend(n, 20)
		_, failed := Backup(t.Context(), n, &backup)
		err = errors.Join(err, failed)
	})
	journals, _ := filepath.Glob(filepath.Join(dir, "*.journal"))
	for _, name := range journals {
		err = errors.Join(err, os.Remove(name))
	}
	if err != nil {
		t.Fatal(err)
	}
	withStandaloneNode(t, dir, func(n *node.Node) {
		if d := spend(n, 100); d.Allowed {
			t.Errorf("spent credits are admitted again: %+v", d)
		}
	})
	withStandaloneNode(t, snapshot, func(*node.Node) {}) // its usage is now dated after the backup
	for _, dir := range []string{dir, snapshot} {
		if _, err := Import(bytes.NewReader(backup.Bytes()), dir, nil); err != nil {
			t.Fatal(err)
		}
		withStandaloneNode(t, dir, func(n *node.Node) {
			if d := spend(n, 1); d.Remaining != 69 {
				t.Errorf("got %+v, want 69 credits left", d)
			}
		})
	}
}

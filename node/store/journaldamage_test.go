package store

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// TestOverwrittenJournal overwrites one range of a journal after another. Every batch outside the range is read, and the
// journal counts as torn only if none follows the range.
func TestOverwrittenJournal(t *testing.T) {
	const sector = 64
	random := rand.NewChaCha8([32]byte{})
	noise := func(n int) []byte {
		b := make([]byte, n)
		_, _ = random.Read(b)
		return b
	}
	journal := append([]byte(journalMagic), journalVersion)
	offsets := []int{len(journal)}
	for i, size := range []int{30, 0, 100, 5, 200, 40, 70} {
		journal = appendBatch(journal, &node.Batch{Partition: i, Wall: time.Unix(0, int64(i)), Blob: noise(size)})
		offsets = append(offsets, len(journal))
	}
	name := filepath.Join(t.TempDir(), "journal")
	for kind, fill := range map[string][]byte{
		"zeros":         make([]byte, sector),
		"ones":          bytes.Repeat([]byte{0xff}, sector),
		"noise":         noise(sector),
		"short lengths": bytes.Repeat([]byte{9, 0, 0, 0}, sector/4),
		"long lengths":  bytes.Repeat([]byte{0, 0, 1, 0}, sector/4),
	} {
		for at := 0; at < len(journal); at += 7 {
			damaged := slices.Clone(journal)
			copy(damaged[at:], fill)
			if err := os.WriteFile(name, damaged, fileMode); err != nil {
				t.Fatal(err)
			}
			var got []int
			_, _, err := readJournal(name, func(b node.Batch) error {
				got = append(got, b.Partition)
				return nil
			})
			isFollowed := false
			for i, start := range offsets[:len(offsets)-1] {
				isIntact := bytes.Equal(damaged[start:offsets[i+1]], journal[start:offsets[i+1]])
				isFollowed = isIntact && start > at
				if isIntact && !slices.Contains(got, i) {
					t.Fatalf("%s at byte %d: only the batches %v are read, but %d is intact: %v", kind, at, got, i, err)
				}
			}
			if corrupt := (*corruptError)(nil); isFollowed && (!errors.As(err, &corrupt) || corrupt.torn) {
				t.Fatalf("%s at byte %d are not reported as damage: %v", kind, at, err)
			}
		}
	}
}

func TestLongBatchesAreFoundAfterDamage(t *testing.T) {
	journal := append([]byte(journalMagic), journalVersion)
	random := rand.NewChaCha8([32]byte{})
	for i := range 3 {
		b := node.Batch{Partition: i, Wall: time.Unix(1_796_000_000, 0), Blob: make([]byte, 300<<10)}
		_, _ = random.Read(b.Blob)
		journal = appendBatch(journal, &b)
	}
	clear(journal[:512])
	name := filepath.Join(t.TempDir(), "journal")
	if err := os.WriteFile(name, journal, fileMode); err != nil {
		t.Fatal(err)
	}
	read := 0
	_, _, err := readJournal(name, func(node.Batch) error {
		read++
		return nil
	})
	if read != 2 || err == nil {
		t.Errorf("%d batches are read, want 2 and an error: %v", read, err)
	}
}

// The damaged batch has the only record of what a key has spent.
func TestDamagedJournalReturnsNoCredits(t *testing.T) {
	spend := func(n *node.Node, key string) bool {
		d, _ := n.Check(t.Context(), policy.Request{Policy: "p", Key: key, Cost: 100})
		return d.Allowed
	}
	dir := t.TempDir()
	for _, key := range []string{"ann", "bo"} {
		withStandaloneNode(t, dir, func(n *node.Node) {
			_, err := n.AddCredits(t.Context(), policy.TopUp{Policy: "p", Key: key, Amount: "100", ID: "1"})
			if err != nil || !spend(n, key) {
				t.Fatalf("%s cannot spend: %v", key, err)
			}
		})
	}
	names, _ := filepath.Glob(filepath.Join(dir, "*.journal"))
	var usageOfBo []byte
	var partitionOfAnn int
	for i, name := range names {
		_, _, err := readJournal(name, func(b node.Batch) error {
			if i == 0 && b.Partition < 7 {
				partitionOfAnn = b.Partition
			}
			if i > 0 && b.Partition != partitionOfAnn {
				usageOfBo = appendBatch(usageOfBo, &b)
			}
			return nil
		})
		if err = errors.Join(err, os.Remove(name)); err != nil {
			t.Fatal(err)
		}
	}
	unrelated := appendBatch(nil, &node.Batch{Partition: 100, Wall: time.Unix(0, 0)})
	journal := slices.Concat([]byte(journalMagic), []byte{journalVersion}, unrelated, make([]byte, 512), usageOfBo)
	if err := os.WriteFile(names[0], journal, fileMode); err != nil {
		t.Fatal(err)
	}
	for range 2 { // a restart does not end the wait
		withStandaloneNode(t, dir, func(n *node.Node) {
			if spend(n, "ann") {
				t.Error("credits are spent a second time")
			}
		})
	}
	withStandaloneNode(t, dir, func(n *node.Node) {
		if err := n.ForgetMember("n1"); err != nil {
			t.Fatal(err)
		}
		if !spend(n, "ann") || spend(n, "bo") {
			t.Error("after the damage is accepted, want only the usage of bo")
		}
	})
}

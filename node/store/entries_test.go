package store

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/test/machine"
)

func openAtVersion(t *testing.T, dir string, version uint32) *Store {
	t.Helper()
	s, err := Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	s.db.NoSync = true
	if err := s.KeepClusterVersion(version); err != nil {
		t.Fatal(err)
	}
	return s
}

// The store behaves like a map across restarts and the change of its key format.
func TestEntriesMatchMap(t *testing.T) {
	dir, random := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	want := make(map[bucket.ID]table.Entry)
	some := func() (entries []table.Entry) {
		for range 100 {
			id := bucket.ID{Hi: random.Uint64N(16) << 60, Lo: 1 + random.Uint64N(20)}
			entries = append(entries, table.Entry{ID: id, Number: 1 + random.Uint64N(5), Text: strings.Repeat("x", random.IntN(99))})
		}
		return entries
	}
	for _, version := range []uint32{1, 1, 2, 2, 2} {
		s := openAtVersion(t, dir, version)
		for range 5 {
			kept, forgotten := some(), some()
			if err := s.KeepEntries(kept); err != nil {
				t.Fatal(err)
			}
			if err := s.ForgetEntries(forgotten); err != nil {
				t.Fatal(err)
			}
			for _, e := range kept {
				if e.Number > want[e.ID].Number {
					want[e.ID] = e
				}
			}
			for _, e := range forgotten {
				if e.Number == want[e.ID].Number {
					delete(want, e.ID)
				}
			}
		}
		sorted := slices.SortedFunc(maps.Values(want), func(a, b table.Entry) int { return compareIDs(a.ID, b.ID) })
		var after bucket.ID
		for page := range slices.Chunk(sorted, 7) {
			if got, err := s.Entries(after, 7); err != nil || !slices.Equal(got, page) {
				t.Fatalf("version %d: got %v, %v, want %v", version, got, err, page)
			}
			after = page[len(page)-1].ID
		}
		for k := range s.index.after(bucket.ID{}) {
			if version < groupedEntriesVersion && len(k.bytes()) != idBytes {
				t.Fatalf("the previous release cannot read the key %x", k.bytes())
			}
		}
		s.Close()
		overrides := slices.DeleteFunc(sorted, func(e table.Entry) bool { return e.Text == "" })
		if sum, err := Verify(dir); err != nil || sum.Limits != len(overrides) || len(sum.Damage) > 0 {
			t.Fatalf("%+v, %v, want %d overrides", sum, err, len(overrides))
		}
	}
}

// Ten times the keys write at most twelve times the bytes, also when they are imported again.
func TestImportWritesGrowLinearly(t *testing.T) {
	machine.Sweep(t)
	written := func(batches int) (total [2]int64) {
		s := openAtVersion(t, t.TempDir(), groupedEntriesVersion)
		for round := range total {
			random := rand.New(rand.NewPCG(1, 2))
			for range batches {
				entries := make([]table.Entry, 1000)
				for i := range entries {
					entries[i] = table.Entry{ID: bucket.ID{Hi: random.Uint64()}, Number: uint64(round + 1), Text: strings.Repeat("x", 80)}
				}
				if err := s.KeepEntries(entries); err != nil {
					t.Fatal(err)
				}
			}
			stats := s.db.Stats()
			total[round] = stats.TxStats.GetPageAlloc()
		}
		return total
	}
	few, many := written(3), written(30)
	if many[0] > 12*few[0] || many[1] > 12*few[1] {
		t.Errorf("%v bytes for 3,000 keys, and %v for 30,000", few, many)
	}
}

func TestAuditExpiresInBatches(t *testing.T) {
	s := openAtVersion(t, t.TempDir(), 1)
	records := make([]node.AuditRecord, trimBatch+2)
	for i := range records {
		records[i].Time = time.Unix(int64(i+1), 0)
	}
	if err := s.KeepAudit("limits", records, records[trimBatch+1].Time, math.MaxInt32); err != nil {
		t.Fatal(err)
	}
	if left, err := s.Audit("limits", time.Time{}, 9); err != nil || len(left) != 1 {
		t.Errorf("%d records are left, want 1: %v", len(left), err)
	}
}

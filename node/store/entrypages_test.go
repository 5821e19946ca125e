package store

import (
	"slices"
	"testing"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
)

// Callers stop at an empty page, so skipped entries must not count towards the limit.
func TestEntriesWhereSkipsMoreThanAPage(t *testing.T) {
	s := openAtVersion(t, t.TempDir(), groupedEntriesVersion)
	var entries []table.Entry
	for i := range uint64(35) {
		entries = append(entries, table.Entry{ID: bucket.ID{Hi: i}, Number: 1, Text: "x"})
	}
	if err := s.KeepEntries(entries[1:]); err != nil {
		t.Fatal(err)
	}
	for after, want := range map[uint64][]table.Entry{0: {entries[10], entries[20]}, 20: {entries[30]}, 30: nil} {
		got, err := s.EntriesWhere(bucket.ID{Hi: after}, 2, func(id bucket.ID) bool { return id.Hi%10 == 0 })
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("after %d: got %v, %v; want %v", after, got, err, want)
		}
	}
}

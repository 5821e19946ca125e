package merge

import (
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/table"
)

// A fork adds what it awaits, so a recovery that also read those batches would count them twice.
func TestCombineLeavesAwaitedBatchesToTheFork(t *testing.T) {
	h := testHistory(1) // waits for the disk of a
	batch := func(name string, sinceFork time.Duration) table.Batch {
		return table.Batch{Wall: h.latest.Add(sinceFork), Blob: []byte(name)}
	}
	disks := map[string][]table.Batch{
		"a": {batch("awaited", -time.Second), batch("later", time.Second)},
		"b": {batch("not awaited", -time.Second)},
	}
	for _, piece := range h.log().Pieces(new(Cursor)) {
		disks["owner"] = append(disks["owner"], table.Batch{Wall: h.latest, Blob: piece})
	}
	var got []string
	for _, b := range combine(disks).Batches {
		got = append(got, string(b.Blob))
	}
	if want := []string{"not awaited", "later"}; !slices.Equal(got, want) {
		t.Errorf("combined %q, want %q", got, want)
	}
}

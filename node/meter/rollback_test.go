package meter_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/receiver"
)

// TestSnapshotOfDiskBillsNothingTwice starts a meter on a snapshot from the middle of an interval that has
// since been delivered. A receiver that keeps the first event of each ID has the right totals.
func TestSnapshotOfDiskBillsNothingTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink, dir, snapshot := new(receiver.Sink), t.TempDir(), t.TempDir()
		m := open(t, meter.Config{Dir: dir, Sink: sink})
		synctest.Wait() // the first round would start a new interval
		record := func(subject string, amount int64) {
			must(t, m.Record([]meter.Use{{Series: *of(subject), Amount: amount}}, true))
		}
		m.Add(of("ann"), 1) // the journal has no counter for these two
		m.Add(of("cy"), 2)
		record("bob", 10)
		record("cy", 20)
		path, journal := only(t, dir, "*.journal")
		must(t, os.WriteFile(filepath.Join(snapshot, filepath.Base(path)), journal, 0o600))
		record("bob", 100)
		must(t, m.Close(t.Context()))
		must(t, open(t, meter.Config{Dir: snapshot, Sink: sink}).Close(t.Context()))

		seen := make(map[string]bool)
		billed := make(map[string][]string)
		for _, e := range sink.Events() {
			if !seen[e.ID] && e.Type != meter.GapType {
				billed[e.Subject] = append(billed[e.Subject], e.Data.Value)
			}
			seen[e.ID] = true
		}
		if diff := cmp.Diff(map[string][]string{"ann": {"1"}, "bob": {"110"}, "cy": {"22"}}, billed); diff != "" {
			t.Error(diff)
		}
	})
}

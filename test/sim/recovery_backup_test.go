package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/test/machine"
)

const backupKeys = 300

// chargeBackupKeys charges each key its number, and expects that this is the given round of doing so.
func chargeBackupKeys(t *testing.T, f *fleet, round int64) {
	t.Helper()
	var reqs []policy.Request
	for i := range int64(backupKeys) {
		reqs = append(reqs, policy.Request{Policy: "api", Key: fmt.Sprint(i), Cost: i + 1})
	}
	for i, r := range f.get(name(0)).CheckBatch(t.Context(), reqs) {
		if want := 1000 - round*reqs[i].Cost; r.Err != nil || r.Decision.Remaining != want {
			t.Fatalf("key %d: %+v, want %d remaining", i, r, want)
		}
	}
	time.Sleep(time.Second)
}

func TestBackupWhileMembersChange(t *testing.T) {
	machine.Heavy(t)
	for event, tt := range map[string]struct {
		change   func(f *fleet)
		restored int
	}{
		"leave": {func(f *fleet) { f.leave(name(1)) }, 1},
		"crash": {func(f *fleet) { f.crash(name(1)) }, 2},
		"join":  {func(f *fleet) { f.start(name(3)) }, 5},
	} {
		t.Run(event, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newBackupFleet(t, 3, nil)
				chargeBackupKeys(t, f, 1)
				var changing sync.WaitGroup
				defer changing.Wait()
				changing.Go(func() {
					time.Sleep(30 * time.Millisecond)
					tt.change(f)
				})
				var first []byte
				for began := time.Now(); time.Since(began) < 2*time.Second; {
					var file bytes.Buffer
					sum, err := store.Backup(t.Context(), f.get(name(0)).Node, &file)
					if err != nil || sum.Backup.Counts != backupKeys || !sum.FoundedEmpty {
						t.Fatalf("%+v, %+v, %v", sum, sum.Backup, err)
					}
					if first == nil {
						first = file.Bytes()
					}
				}
				chargeBackupKeys(t, newBackupFleet(t, tt.restored, first), 2)
			})
		})
	}
}

func TestBackupOmitsNoPartition(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for size, want := range map[int]string{3: "cannot be saved", 5: "drossel members rm"} {
		synctest.Test(t, func(t *testing.T) {
			f := newBackupFleet(t, size, nil)
			chargeBackupKeys(t, f, 1)
			f.crash(name(1))
			f.crash(name(2))
			n := f.get(name(0)).Node
			for range 3 { // the last attempt begins after Heal
				var file bytes.Buffer
				if _, err := store.Backup(t.Context(), n, &file); !errors.Is(err, policy.ErrUnavailable) {
					t.Fatalf("without two of %d nodes: %v", size, err)
				}
				if _, err := store.VerifyFile(bytes.NewReader(file.Bytes()), nil); !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("the file reports %v, want %q", err, want)
				}
				if _, err := store.Import(&file, t.TempDir(), nil); err == nil {
					t.Error("a failed backup was imported")
				}
			}
			records := n.Audit(t.Context(), time.Time{}, 0).Records
			if last := records[len(records)-1]; last.Action != "state.backup" || last.Outcome != "failed" {
				t.Errorf("the last audit record is %+v", last)
			}
			for _, gone := range []string{name(1), name(2)} {
				if err := n.ForgetMemberContext(t.Context(), gone); err != nil {
					t.Error(err)
				}
			}
			if _, err := store.Backup(t.Context(), n, io.Discard); err != nil {
				t.Errorf("after removing two of %d nodes: %v", size, err)
			}
		})
	}
}

package sim

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestBackupHasReservations imports a backup over disks of any age. Each request counts once.
func TestBackupHasReservations(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for _, age := range []string{"empty", "older", "same", "newer"} {
		t.Run(age, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				must := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				original, restored := t.TempDir(), t.TempDir()
				disk, err := store.Open(original, nil)
				must(err)
				t.Cleanup(func() { disk.Close() })
				copyIf := func(now string) {
					time.Sleep(2 * time.Second)
					synctest.Wait()
					if now == age {
						must(os.CopyFS(restored, os.DirFS(original)))
					}
				}
				l := newQuotasAt(t, 1, fiveNodes[:1], func(c *node.Config) { c.Store, c.Groups = disk, disk })
				before := l.reserveAll(false, 5*time.Second)
				after := l.reserveAll(true, time.Minute)
				l.reserveAll(true, time.Minute) // never settled
				copyIf("older")
				before("n1", 10)
				copyIf("same")
				var backup bytes.Buffer
				_, err = store.Backup(t.Context(), l.get("n1").Node, &backup)
				must(err)
				after("n1", 1)
				copyIf("newer")

				l.kill()
				_, err = store.Import(&backup, restored, nil)
				must(errors.Join(err, disk.Close()))
				disk, err = store.Open(restored, nil)
				must(err)
				l.begin("n1")
				time.Sleep(5 * time.Second)
				before("n1", 10)
				after("n1", 1)
				l.wantUsed("n1", "llm", 111)
			})
		})
	}
}

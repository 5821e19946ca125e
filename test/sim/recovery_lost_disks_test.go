package sim

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
)

// A storeFleet is nodes with real data directories.
type storeFleet struct {
	*fleet
	dirs  map[string]string
	disks map[string]*store.Store
}

func newStoreFleet(t *testing.T) *storeFleet { return newStoreFleetOf(t, 5) }

func newStoreFleetOf(t *testing.T, size int) *storeFleet {
	set, err := policy.Parse("p", []byte(`{version: 1, policies: {pre: {key: [k], limits: {requests: {credits: 0}}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	f := &storeFleet{dirs: make(map[string]string), disks: make(map[string]*store.Store)}
	t.TempDir() // so that all directories are removed after the nodes have ended
	t.Cleanup(func() {
		for _, disk := range f.disks {
			_ = disk.Close()
		}
	})
	f.fleet = newFleet(t, 1, nil, func(c *node.Config) {
		c.Policies = set
		c.Ring = ring.Params{Partitions: 31}
		c.Forget = 3 * time.Second
		c.Store = f.disks[c.Name]
		c.Groups = f.disks[c.Name]
	})
	for i := range size {
		f.startOn(name(i), t.TempDir())
	}
	if size > 0 {
		f.settle()
		time.Sleep(2 * time.Second)
	}
	return f
}

func (f *storeFleet) startOn(name, dir string) {
	disk, err := store.Open(dir, nil)
	if err == nil {
		err = disk.KeepName(name)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	f.dirs[name] = dir
	f.disks[name] = disk
	f.start(name)
}

func (f *storeFleet) powerOff(names ...string) {
	for _, name := range names {
		f.crash(name)
	}
	time.Sleep(6 * time.Second)
	for _, name := range names {
		_ = f.disks[name].Close()
	}
}

func TestExportsNameAwaitedDisks(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		f := newStoreFleet(t)
		kept, lost := []string{name(0), name(1), name(2)}, []string{name(3), name(4)}
		f.powerOff(lost...)
		f.powerOff(kept...)
		var exports []store.Summary
		for _, name := range kept {
			sum, err := store.Export(f.dirs[name], io.Discard)
			if err != nil || !slices.Equal(sum.Members, kept) {
				t.Fatalf("%+v, %v", sum, err)
			}
			exports = append(exports, sum)
		}
		if got := store.MissingNodes(exports...); !slices.Equal(got, lost) {
			t.Errorf("%v are missing, want %v", got, lost)
		}
	})
}

// TestBackupReplacesLostDisks follows "Replace lost disks" in the manual.
func TestBackupReplacesLostDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const customers = 48
		f := newStoreFleet(t)
		n := f.get(name(0))
		payAndSpend := func(id string) {
			var all sync.WaitGroup
			for i := range customers {
				all.Go(func() {
					_, err := n.AddCredits(t.Context(), policy.TopUp{Policy: "pre", Key: fmt.Sprint(i), Amount: "100", ID: id})
					if d, _ := n.Check(t.Context(), policy.Request{Policy: "pre", Key: fmt.Sprint(i), Cost: 30}); !d.Allowed {
						t.Errorf("%+v, %v", d, err)
					}
				})
			}
			all.Wait()
			time.Sleep(time.Second)
		}
		balances := func() (all []int64) {
			for i := range customers {
				d, _ := n.Check(t.Context(), policy.Request{Policy: "pre", Key: fmt.Sprint(i), CheckOnly: true})
				all = append(all, d.Remaining)
			}
			return all
		}
		payAndSpend("first")
		var backup bytes.Buffer
		if _, err := store.Backup(t.Context(), n.Node, &backup); err != nil {
			t.Fatal(err)
		}
		payAndSpend("second")
		lost := []string{name(3), name(4)}
		f.powerOff(lost...)
		survived := balances()
		if slices.Min(survived) != 0 || slices.Max(survived) != 140 {
			t.Fatalf("the balances are %v, want some to be lost", survived)
		}
		for _, name := range lost {
			dir := t.TempDir()
			if _, err := store.Import(bytes.NewReader(backup.Bytes()), dir, nil); err != nil {
				t.Fatal(err)
			}
			f.startOn(name, dir)
		}
		time.Sleep(3 * time.Second)
		for _, name := range lost {
			t.Log(n.ForgetMember(name)) // it may not be awaited any more
		}
		time.Sleep(3 * time.Second)
		for i, got := range balances() {
			if want := max(survived[i], 70); got != want {
				t.Errorf("customer %d has %d, want %d", i, got, want)
			}
		}
	})
}

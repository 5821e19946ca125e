package sim

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/test/machine"
)

const exportedCustomers = 12

// startAlone starts the only node of a new fleet.
func startAlone(t *testing.T, name, dir string) *storeFleet {
	f := newStoreFleetOf(t, 0)
	f.startOn(name, dir)
	time.Sleep(2 * time.Second)
	return f
}

// export stops a node, and returns its state.
func (f *storeFleet) export(name string) []byte {
	f.powerOff(name)
	var file bytes.Buffer
	if _, err := store.Export(f.dirs[name], &file); err != nil {
		f.t.Fatal(err)
	}
	return file.Bytes()
}

func (f *storeFleet) payEach(amount string) {
	for i := range exportedCustomers {
		topUp := policy.TopUp{Policy: "pre", Key: fmt.Sprint(i), Amount: amount, ID: "payment"}
		if _, err := f.living()[0].AddCredits(f.t.Context(), topUp); err != nil {
			f.t.Fatal(err)
		}
	}
}

// checkEach sends a request for each customer, and returns the distinct balances.
func (f *storeFleet) checkEach(req policy.Request) (balances []int64) {
	req.Policy = "pre"
	for i := range exportedCustomers {
		req.Key = fmt.Sprint(i)
		d, err := f.living()[0].Check(f.t.Context(), req)
		if err != nil || d.Degraded {
			f.t.Fatalf("%+v: %+v, %v", req, d, err)
		}
		balances = append(balances, d.Remaining)
	}
	slices.Sort(balances)
	return slices.Compact(balances)
}

// wantInAnyOrder restores three exports in all orders, and checks the balances.
func wantInAnyOrder(t *testing.T, want int64, files [3][]byte) {
	t.Helper()
	for _, order := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		dir := t.TempDir()
		for _, i := range order {
			if _, err := store.Import(bytes.NewReader(files[i]), dir, nil); err != nil {
				t.Fatal(err)
			}
		}
		f := startAlone(t, name(0), dir)
		if got := f.checkEach(policy.Request{CheckOnly: true}); !slices.Equal(got, []int64{want}) {
			t.Errorf("in the order %v, the balances are %v, want %d", order, got, want)
		}
		f.powerOff(name(0))
	}
}

// TestImportOrderKeepsRefunds has a disk without a record of the refunded keys, because they have no usage.
func TestImportOrderKeepsRefunds(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		var files [3][]byte
		dir := t.TempDir()
		f := startAlone(t, name(0), dir)
		f.payEach("1000")
		for i := range 2 {
			f.checkEach(policy.Request{Cost: 450})
			files[i] = f.export(name(0))
			f = startAlone(t, name(0), dir)
		}
		f.checkEach(policy.Request{Cost: 900, Refund: true})
		time.Sleep(15 * time.Second) // until the keys have left the memory
		f.startOn(name(1), t.TempDir())
		f.settle()
		f.leave(name(0))
		time.Sleep(2 * time.Second)
		files[2] = f.export(name(1))
		wantInAnyOrder(t, 1000, files)
	})
}

// TestImportOrderAddsClusterOnce has exports of two clusters, and one from after they were merged.
func TestImportOrderAddsClusterOnce(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		var files [3][]byte
		dirs := []string{t.TempDir(), t.TempDir()}
		for i, cost := range []int64{100, 200} {
			f := startAlone(t, name(i), dirs[i])
			f.payEach("1000")
			f.checkEach(policy.Request{Cost: cost})
			files[i] = f.export(name(i))
		}
		f := startAlone(t, name(0), dirs[0])
		f.startOn(name(1), dirs[1])
		f.settle()
		time.Sleep(5 * time.Second)
		f.leave(name(1))
		if got := f.checkEach(policy.Request{Cost: 10}); !slices.Equal(got, []int64{690}) {
			t.Fatalf("after the merge, the balances are %v", got)
		}
		files[2] = f.export(name(0))
		wantInAnyOrder(t, 690, files)
	})
}

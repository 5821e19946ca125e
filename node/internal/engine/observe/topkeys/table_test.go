package topkeys

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

func add(table *Table, now time.Duration, key int) {
	table.Add(now, bucket.ID{Lo: uint64(key)}, "api", func() string { return fmt.Sprint("key", key) })
}

func TestCountsExpire(t *testing.T) {
	var table Table
	add(&table, time.Hour, 1)
	add(&table, time.Hour+2*time.Minute, 1)
	for minutes, want := range []int64{2, 2, 2, 1, 1, 0} {
		var got int64
		for _, k := range table.Top(time.Hour+time.Duration(2+minutes)*time.Minute, "api", 9) {
			got += k.Count
		}
		if got != want {
			t.Errorf("%d minutes after the last event: got %d, want %d", minutes, got, want)
		}
	}
}

func TestFloodDoesNotHideFrequentKey(t *testing.T) {
	var table Table
	var wg sync.WaitGroup
	for worker := range 2 {
		wg.Go(func() {
			for i := range 100_000 {
				add(&table, 0, 1+worker*100_000+i)
				if i >= 50_000 && i%50 == 0 {
					add(&table, 0, 0)
				}
			}
		})
	}
	wg.Wait()
	all := table.Top(0, "", 1<<20)
	if top := all[0]; len(all) > sets*ways || top.Name != "key0" || top.Count < 1500 || top.Count > 2000 {
		t.Errorf("%d keys, led by %+v; want key0 with up to 2000 events", len(all), top)
	}
	table.Forget("key0")
	if top := table.Top(0, "", 1)[0]; top.Count != 1 {
		t.Errorf("after Forget: %+v", top)
	}
}

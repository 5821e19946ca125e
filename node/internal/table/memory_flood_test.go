package table

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestFloodKeepsKeysInUse: new keys come until there is no memory for more, and go on coming. Keys that are in use are decided all the time, though
// their buckets are full whenever a sweep comes by, and what is exhausted stays so.
func TestFloodKeepsKeysInUse(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for name, flooded := range map[string]bucket.Limit{
		"slow limit": {Count: 1, Per: time.Hour, Burst: 10}, "quick limit": {Count: 100, Per: time.Second, Burst: 10},
	} {
		t.Run(name, func(t *testing.T) {
			tb, ls := newTable(t, 2, 1<<20)
			slow, used, flood := intern(t, ls, tenPerHour), intern(t, ls, bucket.Limit{Count: 10, Per: time.Second, Burst: 20}), intern(t, ls, flooded)
			exhausted := idOf(0)
			if _, _, err := tb.Take(0, exhausted, slow, 0, 10); err != nil {
				t.Fatal(err)
			}
			const inUse, each = 200, 4000
			refused := 0
			for at := range 120 {
				now := bucket.Instant(at) * second
				for k := range uint64(inUse) {
					if d, _, err := tb.Take(int(k%2), idOf(1+k), used, now, 1); err != nil || !d.Allowed {
						t.Fatalf("after %d s key %d, which asks once a second: %+v, %v", at, k, d, err)
					}
				}
				for k := range uint64(each) {
					if _, _, err := tb.Take(int(k%2), idOf(1000+uint64(at*each)+k), flood, now+bucket.Instant(k)*second/each, 1); err != nil {
						refused++
					}
				}
				tb.Sweep(at%2, now+second-1)
			}
			if d, _, err := tb.Take(0, exhausted, slow, 120*second, 1); err != nil || d.Allowed {
				t.Errorf("an exhausted key: %+v, %v", d, err)
			}
			if name == "slow limit" && refused == 0 {
				t.Error("there was room for all")
			}
			t.Logf("%d of %d new keys found no room", refused, 120*each)
		})
	}
}

// BenchmarkFloodOthers prints how much longer a key in use takes while another goroutine sends new keys to a table that is full than while that sends keys
// that are there. Both are measured in turns.
func BenchmarkFloodOthers(b *testing.B) {
	const parts, inUse, turn = 1021, 1000, 20_000
	tb, ls := newTable(b, parts, 64<<20)
	used, flood := intern(b, ls, bucket.Limit{Count: 1000, Per: time.Second, Burst: 1000}), intern(b, ls, tenPerHour)
	var clock atomic.Int64
	take := func(k uint64, g *Group) error {
		part, id := scatter(k)
		_, _, err := tb.Take(part, id, g, bucket.Instant(clock.Add(1000)), 1)
		return err
	}
	for k := range uint64(inUse) {
		take(k, used)
	}
	next := uint64(inUse)
	for refused := 0; refused < turn; next++ {
		if take(next, flood) != nil {
			refused++
		}
	}
	var took [2]time.Duration
	for b.Loop() {
		for fresh := range took {
			done := make(chan struct{})
			var stop atomic.Bool
			go func() {
				defer close(done)
				for k := uint64(0); !stop.Load(); k++ {
					if fresh == 1 {
						next++
						take(next, flood)
					} else {
						take(inUse+k%turn, flood)
					}
				}
			}()
			begun := time.Now()
			for k := range uint64(turn) {
				if err := take(k%inUse, used); err != nil {
					b.Fatal(err)
				}
			}
			took[fresh] += time.Since(begun)
			stop.Store(true)
			<-done
		}
	}
	b.ReportMetric(float64(took[1])/float64(took[0]), "times")
	b.ReportMetric(float64(took[1])/float64(b.N*turn), "ns/take")
	b.ReportMetric(0, "ns/op")
}

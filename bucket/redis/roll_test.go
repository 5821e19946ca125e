package redis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// TestLargeWindowWithOlderNodes shares a sliding window above bucket.MaxLogged with older nodes, which keep it
// as two counters in the same hash. Evenly spaced requests must be counted whichever node writes: a load of nine
// tenths of the limit is admitted, and no window exceeds the limit by a tenth.
func TestLargeWindowWithOlderNodes(t *testing.T) {
	s := newStore(t)
	l := bucket.Limit{Algorithm: bucket.SlidingWindow, Count: 5000, Per: 10 * time.Second, Burst: 5000}
	const cost, begin = 45, 1_800_000_000_000_000
	count, before, begun := int64(0), int64(0), int64(0)
	for i := range 500 { // a hundred in a window
		second := float64(i) / 10
		now := int64(begin + i*100_000)
		if r := s.ask("k", Take, l, cost, second); !r.Decision.Allowed {
			t.Fatalf("request %d is denied: %+v", i, r.Decision)
		}
		switch gone := now - begun; {
		case gone >= 20_000_000:
			count, before, begun = 0, 0, now
		case gone >= 10_000_000:
			count, before, begun = 0, count, begun+10_000_000
		}
		count += cost
		stored, err := s.Do(t.Context(), s.B().Hget().Key("k").Field("1").Build()).ToString()
		if err != nil {
			t.Fatal(err)
		}
		want := fmt.Sprintf("counters 0 10000000 5000 %d %d %d ", count, before, begun)
		if !strings.HasPrefix(stored, want) {
			t.Fatalf("after request %d it is %q, and earlier nodes want %q", i, stored, want)
		}
		if i/7%2 == 0 { // another node takes, and leaves the counters alone
			count++
			bare := fmt.Sprintf("counters 0 10000000 5000 %d %d %d", count, before, begun)
			if err := s.Do(t.Context(), s.B().Hset().Key("k").FieldValue().FieldValue("1", bare).Build()).Error(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if r := s.ask("k", Take, l, 1100, 49.95); r.Decision.Allowed {
		t.Errorf("%d of 5,000 were taken, and 1,100 are admitted", count)
	}
	if r := s.ask("k", Take, l, 5000, 70); !r.Decision.Allowed {
		t.Errorf("two windows later: %+v", r.Decision)
	}
}

package seats

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket"
)

func TestBounds(t *testing.T) {
	var s Seats
	taken := 0
	for key := range uint64(20) {
		for holder := range uint64(300) {
			if s.Take(0, "greedy", bucket.ID{Lo: key}, holder) {
				taken++
			}
		}
		if want := min(int(key+1)*PerKey, PerCaller); taken != want {
			t.Fatalf("%d seats for %d keys, want %d", taken, key+1, want)
		}
	}
	if !s.Take(1, "greedy", bucket.ID{}, 0) || !s.Take(1, "other", bucket.ID{}, 0) {
		t.Error("a holder has lost its seat, or another caller gets none")
	}
	if !s.Take(keep, "greedy", bucket.ID{}, 999) || len(s.used) != 3 {
		t.Errorf("%d seats are taken after most were left, want 3", len(s.used))
	}
}

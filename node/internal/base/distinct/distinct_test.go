package distinct

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestCount(t *testing.T) {
	const trials = 50
	r := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct{ n, maxError float64 }{{1, 0}, {2, 0}, {5, 0}, {40, 0.04}, {100, 0.11}, {1000, 0.11}, {30_000, 0.11}} {
		var squares float64
		for range trials {
			var all, merged Counter
			var parts [3]Counter
			for range int(c.n) {
				hash := r.Uint64()
				all.Add(hash)
				parts[r.IntN(3)].Add(hash)
				parts[r.IntN(3)].Add(hash)
			}
			for i := range parts {
				merged.Merge(parts[i].Drain())
			}
			if !slices.Equal(merged.Sketch(), all.Sketch()) || parts[0].Sketch() != nil {
				t.Fatalf("%v hashes: merging or repeating changes the result, or Drain leaves some", c.n)
			}
			off := float64(all.Sketch().Count())/c.n - 1
			squares += off * off
		}
		if got := math.Sqrt(squares / trials); got > c.maxError {
			t.Errorf("%v hashes: the standard error is %.3f, want at most %v", c.n, got, c.maxError)
		}
	}
}

func TestTwoInOneSlot(t *testing.T) {
	var c Counter
	c.Add(2 << 8)
	c.Add(1 << 8)
	if got := c.Sketch().Count(); got != 2 {
		t.Errorf("%d, want 2", got)
	}
}

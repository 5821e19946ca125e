package census

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket"
)

func TestSharesReferToIncludedAmount(t *testing.T) {
	l := &bucket.Limit{Algorithm: bucket.CalendarWindow, Count: 100, Burst: 150, Tag: 1}
	for left, want := range map[int64]float64{70: 0.8, 27: 1.23, -20: 1.7} {
		c := Census{counting: map[uint64]*Count{}}
		c.count(bucket.ID{}, l, left)
		if got := c.counting[1].Fullest[0].Used; got != want {
			t.Errorf("with %d left: %v, want %v", left, got, want)
		}
	}
}

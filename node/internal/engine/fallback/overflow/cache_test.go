package overflow

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

func TestFloodDoesNotResetAKey(t *testing.T) {
	for _, algorithm := range []bucket.Algorithm{
		bucket.TokenBucket, bucket.SlidingWindow, bucket.FixedWindow, bucket.FirstHitWindow,
	} {
		var c Cache
		take := func(key uint64) bool {
			limit := bucket.Limit{Algorithm: algorithm, Count: 2, Burst: 2, Per: time.Hour}
			d, _ := c.Ask(Request{ID: bucket.ID{Lo: key}, Limits: []bucket.Limit{limit}, Now: 1, Cost: 1})
			return d.Allowed
		}
		if first, second := take(0), take(0); !first || !second {
			t.Fatalf("%v: denied within the limit", algorithm)
		}
		for key := range uint64(3 * segmentSize) {
			if !take(key + 1) {
				t.Fatalf("%v: the first request of key %d was denied", algorithm, key)
			}
		}
		if take(0) || len(c.byID) != segmentSize+1 {
			t.Errorf("%v: the exhausted key was admitted, or %d keys are too many", algorithm, len(c.byID))
		}
		if c.Refund(bucket.ID{}, 1, []int64{1}); !take(0) || take(0) {
			t.Errorf("%v: a refund of 1 does not admit exactly one request", algorithm)
		}
		if !c.Has(bucket.ID{}, 2) || c.Has(bucket.ID{}, bucket.Instant(2*time.Hour)) {
			t.Errorf("%v: a key is not held exactly while it has usage", algorithm)
		}
	}
}

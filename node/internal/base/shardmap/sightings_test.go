package shardmap

import (
	"math/rand/v2"
	"testing"

	"github.com/drossel-dev/drossel/bucket"
)

// repeats notes the first n keys of a seed, and returns how many of them count as repeats.
func repeats(s *Sightings, seed uint64, n int) (count int) {
	random := rand.New(rand.NewPCG(seed, 0))
	for range n {
		if s.IsRepeat(bucket.ID{Hi: random.Uint64(), Lo: random.Uint64()}) {
			count++
		}
	}
	return count
}

func TestSightingsRememberAMillionKeys(t *testing.T) {
	const keys = 1_000_000
	var s Sightings
	if n := repeats(&s, 1, keys); n > keys/100 {
		t.Errorf("%d of %d new keys count as repeats", n, keys)
	}
	if n := repeats(&s, 1, keys); n != keys {
		t.Errorf("%d of %d keys are remembered", n, keys)
	}
}

func TestSightingsDoNotFillUp(t *testing.T) {
	const keys = 100_000
	var s Sightings
	for seed := range uint64(3 * maxSightings / keys) {
		if n := repeats(&s, seed, keys); n > keys*4/100 {
			t.Fatalf("after %d keys, %d of %d new ones count as repeats", seed*keys, n, keys)
		}
	}
}

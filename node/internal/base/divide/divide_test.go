package divide

import (
	"math"
	"math/big"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket"
)

// limitsOfAnySize are valid limits, extremes among them more often than by chance.
var limitsOfAnySize = rapid.Custom(func(t *rapid.T) bucket.Limit {
	tokens := rapid.OneOf(rapid.Int64Range(0, 50), rapid.Int64Range(0, bucket.MaxTokens),
		rapid.Just[int64](bucket.MaxTokens))
	per := rapid.OneOf(rapid.Int64Range(1, 50), rapid.Int64Range(1, math.MaxInt64), rapid.Just[int64](math.MaxInt64))
	return bucket.Limit{
		Count: tokens.Draw(t, "count"), Per: time.Duration(per.Draw(t, "per")), Burst: tokens.Draw(t, "burst"),
		OwnerLoss: bucket.OwnerLoss(rapid.IntRange(0, 2).Draw(t, "loss")),
	}
})

// TestSharesAddUpToLimit: the shares of all ranks have the burst together, each its part of it but for one token, and no
// more than the rate.
func TestSharesAddUpToLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := limitsOfAnySize.Draw(t, "limit")
		nodes := rapid.IntRange(1, 300).Draw(t, "nodes")
		var burst int64
		rate := new(big.Rat)
		for rank := range nodes {
			p := Limit(l, nodes, rank)
			if err := p.Validate(); err != nil {
				t.Fatal(err)
			}
			if least := l.Burst / int64(nodes); p.Burst != least && p.Burst != least+1 {
				t.Fatalf("rank %d has %d of %d tokens", rank, p.Burst, l.Burst)
			}
			burst += p.Burst
			if p.Count > 0 {
				rate.Add(rate, big.NewRat(p.Count, int64(p.Per)))
			}
		}
		if burst != l.Burst {
			t.Fatalf("%d shares of %d tokens are %d", nodes, l.Burst, burst)
		}
		whole := big.NewRat(l.Count, int64(l.Per))
		if order := rate.Cmp(whole); order > 0 || order < 0 && int64(l.Per) <= math.MaxInt64/int64(nodes) {
			t.Fatalf("%d shares of %v tokens a nanosecond are %v", nodes, whole, rate)
		}
	})
}

func TestSums(t *testing.T) {
	for _, l := range []bucket.Limit{{Count: 10, Per: time.Hour, Burst: 10}, {Count: 1, Per: time.Second}, {Count: 7, Per: 3, Burst: bucket.MaxTokens},
		{Count: 1, Per: 1 << 62, Burst: 3}} {
		for nodes := 1; nodes <= 20; nodes++ {
			var sum int64
			for rank := range nodes {
				p := Limit(l, nodes, rank)
				if err := p.Validate(); err != nil {
					t.Fatal(err)
				}
				sum += p.Burst
				if p.Count != 0 && (p.Count != l.Count || p.Per != l.Per*time.Duration(nodes)) {
					t.Errorf("%+v by %d: %+v", l, nodes, p)
				}
			}
			if sum != l.Burst {
				t.Errorf("%+v: %d shares sum up to %d", l, nodes, sum)
			}
		}
	}
}

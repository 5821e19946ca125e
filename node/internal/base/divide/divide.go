package divide

import (
	"math"
	"math/bits"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Limit returns share i of n of a limit, for i from 0 to n-1. Each share has 1/n of the rate. The
// burst is split into whole tokens that add up to the original burst. A pacer paces each share
// separately, so each share may admit one request immediately.
func Limit(l bucket.Limit, n, i int) bucket.Limit {
	share := func(tokens int64) int64 {
		upTo := func(i int) int64 {
			hi, lo := bits.Mul64(uint64(tokens), uint64(i))
			q, _ := bits.Div64(hi, lo, uint64(n)) // i <= n, so the quotient is at most tokens
			return int64(q)
		}
		return upTo(i+1) - upTo(i)
	}
	l.OwnerLoss = bucket.LossReplica
	l.Burst = share(l.Burst)
	switch {
	case l.Algorithm == bucket.CalendarWindow:
		l.Count = min(share(l.Count), l.Burst)
	case l.Algorithm != bucket.TokenBucket && l.Algorithm != bucket.Pacer:
		l.Count = l.Burst
	case l.Per > math.MaxInt64/time.Duration(n): // one token in more than 292 years
		l.Count = 0
		l.Per = 0
		l.MaxWait = 0
	default:
		l.Per *= time.Duration(n)
	}
	return l
}

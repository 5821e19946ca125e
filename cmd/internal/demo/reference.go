package demo

import (
	"cmp"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A reference is the ideal token bucket of a key, as if one node had decided everything. It is
// replayed over the admitted checks and may go negative. Its lowest level is the largest
// over-admission in any interval.
type reference struct {
	limit bucket.Limit
	level float64
	at    time.Duration
}

func (r *reference) advance(to time.Duration) {
	r.level = min(float64(r.limit.Burst), r.level+float64(r.limit.Count)*float64(to-r.at)/float64(r.limit.Per))
	r.at = to
}

// exceeded returns a lower bound on the tokens by which the admissions exceeded limit, and an upper
// bound on the tokens left at the time when. It sorts all by time.
//
// Admissions carry the time of the response, and the decision was made somewhat earlier. An
// interval of decisions can thus be longer than it appears by up to the highest latency, so the
// refill during that time is subtracted.
func exceeded(limit bucket.Limit, all []admission, when time.Duration) (tokens int64, left float64) {
	slices.SortFunc(all, func(a, b admission) int { return cmp.Compare(a.at, b.at) })
	r := reference{limit: limit, level: float64(limit.Burst)}
	var slowest time.Duration
	lowest, seen := r.level, false
	for _, a := range all {
		if !seen && a.at > when {
			r.advance(when)
			left, seen = r.level, true
		}
		r.advance(a.at)
		r.level--
		lowest, slowest = min(lowest, r.level), max(slowest, a.latency)
	}
	if !seen {
		r.advance(max(when, r.at))
		left = r.level
	}
	return max(0, int64(-lowest)-refill(limit, slowest)), max(left, 0)
}

// refill returns the tokens that l gains in d.
func refill(l bucket.Limit, d time.Duration) int64 { return int64(d) * l.Count / int64(l.Per) }

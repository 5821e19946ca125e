package exhausted

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// maxIdle is how long a level is trusted without a request. Other nodes may have refunded tokens.
	maxIdle = bucket.Instant(10 * time.Minute)
	// maxRetry bounds a wait that is due only to the fallback, because the owner may be back by then.
	maxRetry = time.Second
)

// A level is the last answer about a limit, and what this node's fallback has consumed since.
type level struct {
	id       bucket.ID
	limit    *bucket.Limit
	answer   bucket.Decision
	at, used bucket.Instant
	spent    int64
}

func (v *level) refills() bool {
	return v.limit.Algorithm == bucket.TokenBucket || v.limit.Algorithm == bucket.Pacer
}

// hasEnded reports whether the share may decide alone again.
func (v *level) hasEnded(now bucket.Instant) bool {
	switch {
	case now-v.used > maxIdle:
		return true
	case v.refills() && v.spent > 0: // the refill was consumed, but the share is still full
		return false
	}
	return time.Duration(now-v.at) >= v.answer.ResetAfter
}

// tokens returns what was left of the whole limit, plus all that it has gained since.
func (v *level) tokens(now bucket.Instant) int64 {
	l, a := v.limit, v.answer
	age := time.Duration(now - v.at)
	tokens := float64(a.Remaining)
	switch {
	case v.refills() && l.Count > 0:
		// ResetAfter includes fractions and debt, which Remaining omits. But it is too short for a lowered
		// bucket, which still drains at its former rate.
		rate := float64(l.Count) / float64(l.Per)
		start := min(float64(l.Capacity())-rate*float64(a.ResetAfter), tokens+0.999)
		tokens = max(tokens, start+rate*float64(age))
	case l.Algorithm == bucket.SlidingWindow && age >= a.RetryAfter:
		// Only the first and the last expiry are known. Assume that the others are evenly spread.
		passed := float64(age-a.RetryAfter) / float64(a.ResetAfter-a.RetryAfter)
		tokens += passed * float64(l.Burst-a.Remaining)
	}
	return int64(min(tokens, bucket.MaxTokens))
}

// retryAfter returns when to retry a request for which the whole limit has to gain more tokens.
func (v *level) retryAfter(now bucket.Instant, more float64) time.Duration {
	wait := maxRetry
	if l := v.limit; v.refills() && l.Count > 0 {
		wait = time.Duration(min(more*float64(l.Per)/float64(l.Count)+1, float64(wait)))
	}
	if v.answer.Allowed {
		return wait
	}
	return max(wait, v.answer.RetryAfter-time.Duration(now-v.at))
}

package protect

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	breakerCalls  = 20
	probeInterval = time.Second
)

// breaker counts outcomes in batches, and opens after a batch with too many failures.
type breaker struct {
	open          bool
	nextProbe     bucket.Instant
	probed        bool
	since         bucket.Instant // the first outcome of the batch
	ended, failed int64
}

func (b *breaker) count(now bucket.Instant, outcome Outcome, inFlight int64, share float64) {
	if b.ended == 0 {
		b.since = now
	}
	b.ended++
	if outcome == Failed {
		b.failed++
	}
	// Failures often come sooner than answers, so a burst of them says little while other calls are under way.
	if b.ended < max(breakerCalls, inFlight) || inFlight > 0 && now-b.since < windowSpan {
		return
	}
	*b = breaker{open: float64(b.failed)/float64(b.ended) >= share}
	b.delayProbe(now)
}

func (b *breaker) delayProbe(now bucket.Instant) { b.nextProbe = now + bucket.Instant(probeInterval) }

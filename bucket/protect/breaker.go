package protect

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	breakerCalls  = 20
	probeInterval = time.Second
)

// A breaker counts outcomes in batches, and opens after a batch with too many failures.
type breaker struct {
	open          bool
	nextProbe     bucket.Instant
	probe         *Call          // the latest probe, or nil
	contested     bool           // another flow has asked for admission since that probe
	since         bucket.Instant // the time of the batch's first outcome
	ended, failed int64
}

// count adds an outcome to the batch. When the batch is complete, the breaker opens if at least the
// given share of it has failed.
func (b *breaker) count(now bucket.Instant, outcome Outcome, inFlight int64, share float64) {
	if b.ended == 0 {
		b.since = now
	}
	b.ended++
	if outcome != Succeeded {
		b.failed++
	}
	// Failures are often faster than successes, so a burst of them means little while other calls
	// are in flight.
	if b.ended < max(breakerCalls, inFlight) || inFlight > 0 && now-b.since < windowSpan {
		return
	}
	*b = breaker{open: float64(b.failed)/float64(b.ended) >= share}
	b.delayProbe(now)
}

// yields reports whether flow must leave the next probe to another flow that is waiting. Otherwise
// a busy client whose own calls fail would keep the breaker open for everyone.
func (b *breaker) yields(now bucket.Instant, flow uint64) bool {
	if b.probe == nil || b.probe.Flow != flow {
		b.contested = true
		return false
	}
	return b.contested && now < b.nextProbe+bucket.Instant(probeInterval)
}

func (b *breaker) delayProbe(now bucket.Instant) { b.nextProbe = now + bucket.Instant(probeInterval) }

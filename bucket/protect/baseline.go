package protect

import "time"

const (
	// These factors are multiples of the baseline's latency.
	queuedFactor      = 1.5 // calls are waiting in a queue
	crowdedFactor     = 2   // calls are sharing too little capacity
	overdueFactor     = 4   // a call is overdue
	newWorkloadFactor = 8   // the calls themselves have changed

	// jitter is the delay that schedulers and networks add without any overload.
	jitter = 5 * time.Millisecond
	// toleratedFailures is the number of failures that is no sign of overload, however small the
	// window.
	toleratedFailures = 2
	// failureNoise is how much the failure rate varies between windows by chance.
	failureNoise = 0.1

	riseRate    = 0.03 // how fast the baseline's latencies may rise
	averageRate = 0.1  // the weight of a window in the moving averages
	// inheritedSamples is the weight of a baseline that another Controller has learned.
	inheritedSamples = 500
)

// A baseline describes how the backend behaves without overload.
type baseline struct {
	latencies
	// recent is a moving average. If the baseline followed single windows down, it would drift to
	// the luckiest one.
	recent      latencies
	failureRate float64
	inFlight    float64 // average concurrency while the backend is relaxed and no request is held back
	samples     float64
}

// clampLatency keeps a latency above 0, which means unknown, and far from overflow.
func clampLatency(d time.Duration) time.Duration { return min(max(d, 1), 24*time.Hour) }

// strain compares a window with the baseline. A result above 1 means that the backend is
// overloaded.
func (b *baseline) strain(r windowStats, errorMargin float64) float64 {
	var failing float64
	if r.failed > toleratedFailures {
		failing = r.failureRate() / (b.failureRate + errorMargin)
	}
	// Behind a queue, even the fastest calls take longer than the baseline's median.
	return max(failing, excess(r.p10, b.median, queuedFactor))
}

// crowding returns a value above 1 if both the 10th percentile and the median have become much
// slower, as in a backend that shares its capacity without a queue.
func (b *baseline) crowding(r windowStats) float64 {
	return min(excess(r.endedMedian, b.median, crowdedFactor), excess(r.p10, b.p10, crowdedFactor))
}

// isRelaxed reports whether a window shows no sign of load: latency and failure rate are close to
// the baseline. Many hanging calls are no such sign if the other calls are as fast as ever.
func (b *baseline) isRelaxed(r windowStats) bool {
	hanging := r.overdue >= r.calls/5 && r.endedMedian <= b.median
	return (hanging || r.median <= b.median+b.median/5) && r.failureRate() <= b.failureRate+failureNoise
}

// excess returns latency as a multiple of the highest tolerated latency, or 0 if base is unknown.
func excess(latency, base time.Duration, factor float64) float64 {
	if base == 0 {
		return 0
	}
	return float64(latency) / max(factor*float64(base), float64(base+jitter))
}

// learn moves the baseline towards a window. Its latencies do not rise while the limit holds
// requests back, or sustained overload would become the baseline.
func (b *baseline) learn(r windowStats) {
	weight := min(1, r.calls/windowCalls)
	// A high failure rate came from accept, and so from a single window. It may be corrected in
	// both directions.
	if r.failureRate() < b.failureRate || b.failureRate > failureNoise && !r.heldBack {
		b.failureRate += (r.failureRate() - b.failureRate) * averageRate * weight
	}
	if r.median == 0 {
		return
	}
	b.samples += r.calls
	rate := max(averageRate*weight, r.calls/b.samples)
	if b.median == 0 {
		b.latencies, b.recent = r.latencies, r.latencies
		return
	}
	if !r.heldBack && b.isRelaxed(r) {
		b.inFlight += (r.inFlight - b.inFlight) * rate
	}
	b.recent = latencies{towards(b.recent.median, r.median, rate), towards(b.recent.p10, r.p10, rate)}
	rise := riseRate * weight
	if r.heldBack && !r.unenforced || 2*r.overdue >= r.calls-r.failed {
		rise = 0
	}
	b.median = follow(b.median, b.recent.median, rise)
	b.p10 = min(b.median, follow(b.p10, b.recent.p10, rise))
}

// follow moves base towards recent: downwards at once, and upwards at the rate rise.
func follow(base, recent time.Duration, rise float64) time.Duration {
	return min(recent, towards(base, min(recent, base+base/2), rise))
}

func towards(from, to time.Duration, rate float64) time.Duration {
	return from + time.Duration(rate*float64(to-from))
}

// workloadChanged reports whether calls take many times longer than the baseline although their
// concurrency has barely risen. Overload would have piled them up, so the calls themselves must
// have changed.
func (b *baseline) workloadChanged(r windowStats) bool {
	return b.inFlight > 0 && !r.heldBack && !r.mostlyOverdue() && r.failed <= toleratedFailures &&
		r.endedMedian > newWorkloadFactor*b.median && r.inFlight <= 2*b.inFlight+2
}

// reset discards the latencies, so that they are measured again.
func (b *baseline) reset() { *b = baseline{failureRate: b.failureRate} }

// accept raises the baseline to a window's values, wherever those are worse.
func (b *baseline) accept(r windowStats) {
	b.inFlight = 0
	b.median, b.p10 = max(b.median, r.median), max(b.p10, r.p10)
	b.failureRate = max(b.failureRate, r.failureRate())
	b.recent = b.latencies
}

package protect

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	initialLimit = 4
	smallWindow  = 20 // calls in a window that must end soon
	// The start phase lasts for startCalls measured calls, and adds at most one slot per startStep.
	startCalls = 120
	startStep  = bucket.Instant(5 * time.Millisecond)

	growth      = 0.05 // normal growth per window
	maxGrowth   = 0.4
	headroom    = 1.5  // the limit grows to this multiple of the calls in flight
	mildestCut  = 0.85 // a cut multiplies the limit by a factor between these two
	sharpestCut = 0.5
)

// limit is the number of calls that may be in flight, with the rules that change it.
type limit struct {
	value, maxValue float64
	baseline        baseline
	target          float64 // below this value the limit doubles with each window
	lastGood        float64 // the limit after the last window without strain
	cuts            cutSeries
	relaxedWindows  int // consecutive windows that were relaxed although requests were held back

	starting bool // the start phase: few samples, and no sign of overload yet
	lastStep bucket.Instant
}

func newLimit(from Learned) limit {
	l := limit{value: initialLimit, starting: true, target: maxLimit}
	if from.Limit > 0 {
		l.value = float64(from.Limit)
	}
	if from.Usual > 0 {
		known := latencies{clampLatency(from.Usual), clampLatency(min(from.Quickest, from.Usual))}
		l.baseline = baseline{latencies: known, recent: known, samples: inheritedSamples}
		l.starting, l.target = false, 0
	}
	return l
}

func (l *limit) slots() int64 { return int64(l.value) }

func (l *limit) set(value float64) { l.value = min(max(value, 1), l.maxValue) }

func (l *limit) raise(value float64) { l.set(max(l.value, value)) }

// cover raises the limit to the number of calls already in flight, during the start phase.
func (l *limit) cover(inFlight int64) {
	if l.starting {
		l.raise(float64(inFlight))
	}
}

// step lets the limit follow the demand during the start phase, because the first responses of a
// slow backend take many seconds.
func (l *limit) step(now bucket.Instant, inFlight int64) {
	if l.starting {
		steps := (now - l.lastStep) / startStep
		l.lastStep += steps * startStep
		l.raise(min(l.value+float64(steps), headroom*float64(inFlight)))
	}
}

func (l *limit) nextStep() bucket.Instant {
	if !l.starting || l.value >= l.maxValue {
		return never
	}
	return l.lastStep + startStep
}

// windowSize returns the minimum number of calls and the minimum duration of a window. Windows are
// smaller when a decision is urgent and calls are few.
func (l *limit) windowSize(heldBack bool) (calls int, span bucket.Instant) {
	switch {
	case l.baseline.median == 0:
		return smallWindow, 0
	case heldBack && l.cuts.failureRate > 0:
		return smallWindow, windowSpan
	case heldBack:
		return int(min(windowCalls, l.value+toleratedFailures)), windowSpan
	}
	return windowCalls, windowSpan
}

// callTimeout returns how long a window waits for a sampled call, or 0 if there is no baseline yet.
func (l *limit) callTimeout() time.Duration {
	switch {
	case l.baseline.median == 0:
		return 0
	case l.starting:
		return 3 * max(l.baseline.median, jitter)
	}
	return overdueFactor * max(l.baseline.median, jitter)
}

// update adjusts the limit at the end of a window.
func (l *limit) update(r windowStats, cfg Config) {
	if r.calls == 0 || r.filtered && r.calls < minFilteredCalls { // too few calls to justify a cut
		if r.heldBack && (r.calls == 0 && r.trivial || r.calls > 0 && l.baseline.strain(r, cfg.Errors) <= 1) {
			l.set(l.value + max(1, growth*l.value))
		}
		return
	}
	strain, crowding := l.baseline.strain(r, cfg.Errors), 0.0
	if r.heldBack || l.starting {
		crowding = l.baseline.crowding(r)
	}
	// If a backend seems crowded at a concurrency that it used to handle easily, it has probably
	// become slower.
	slower := crowding > 1 && strain <= 1 && r.inFlight <= l.baseline.inFlight
	strain = max(strain, crowding)
	conclusive := !r.unenforced && !r.mostlyOverdue() && r.failureRate() < cfg.Breaker
	switch {
	case conclusive && l.cuts.isFutile(r, l.value, strain, slower):
		l.restore(r)
	case strain > 1 && l.baseline.workloadChanged(r):
		l.baseline.accept(r)
	case strain > 1:
		l.shrink(r, strain, cfg)
	default:
		l.baseline.learn(r)
		l.grow(r)
		l.lastGood, l.starting = l.value, l.starting && l.baseline.samples < startCalls
		if l.value > 0.9*l.cuts.limit || l.baseline.isRelaxed(r) {
			l.cuts = cutSeries{}
		}
	}
}

// restore undoes cuts that have not helped, and accepts the window as the new baseline.
func (l *limit) restore(r windowStats) {
	l.baseline.accept(r)
	l.raise(l.cuts.limit)
	l.target, l.cuts = headroom*l.cuts.initialLimit, cutSeries{}
}

// grow raises the limit after a window without strain, if the limit was nearly used up.
func (l *limit) grow(r windowStats) {
	l.relaxedWindows++
	if !r.heldBack || !l.baseline.isRelaxed(r) {
		l.relaxedWindows = 0
	}
	switch {
	case r.unenforced:
		l.raise(r.peak * (1 + growth))
	case r.heldBack && l.value < l.target:
		l.set(min(2*l.value, l.target+1))
	case r.heldBack || l.value < headroom*r.peak:
		share := min(growth*float64(1+l.relaxedWindows), maxGrowth)
		l.set(l.value + max(1, float64(l.relaxedWindows-1), share*l.value))
	}
}

// shrink cuts the limit after a strained window, in proportion to the strain.
func (l *limit) shrink(r windowStats, strain float64, cfg Config) {
	used := min(l.value, r.peak)
	l.cuts.record(r, used, strain, r.failureRate() > l.baseline.failureRate+cfg.Errors)
	l.starting = false
	l.target = 0
	l.relaxedWindows = 0
	cut := used * min(max(1/strain, sharpestCut), mildestCut)
	if r.unenforced {
		// In shadow mode cuts have no effect, so they must not accumulate. Nor can they show that a
		// slower backend is healthy, so the baseline has to follow it over time.
		cut = max(cut, l.cuts.initialLimit*sharpestCut)
		l.baseline.learn(r)
	}
	l.set(cut)
}

// resume sets the limit when the breaker closes. After an outage the limit restarts low. Otherwise
// the backend was only overloaded, and a mild cut is enough.
func (l *limit) resume(outage bool, inFlight int64) {
	if !outage {
		l.starting, l.target = false, 0
		l.set(l.value * mildestCut)
		return
	}
	l.lastGood = max(l.lastGood, l.value)
	l.target, l.cuts = max(l.target, 0.75*l.lastGood), cutSeries{}
	// Probes of a slow backend may still be in flight, and must not take all slots.
	l.set(max(l.lastGood/10, min(float64(inFlight), l.lastGood/2)))
}

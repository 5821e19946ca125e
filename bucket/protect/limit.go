package protect

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	firstLimit  = 4
	firstWindow = 20
	startStep   = bucket.Instant(5 * time.Millisecond)

	growth      = 0.05
	headroom    = 2
	mildestCut  = 0.85
	sharpestCut = 0.5
)

// limit is the number of calls that may be in flight, with the rules that change it.
type limit struct {
	value, most float64
	usual       usual
	target      float64 // up to here the limit doubles
	good        float64 // the limit after the last window without strain
	descent     descent

	starting bool // little is known, and nothing has pointed to overload
	stepped  bucket.Instant
}

// descent is where a series of cuts began, to tell whether they help. It is zero between such series.
type descent struct{ limit, strain float64 }

func newLimit(from Learned) limit {
	l := limit{value: firstLimit, starting: true, target: highestLimit}
	if from.Limit > 0 {
		l.value = float64(from.Limit)
	}
	if from.Usual > 0 {
		median := bounded(from.Usual)
		l.usual = usual{median: median, quickest: min(max(from.Quickest, 0), median), samples: settledCalls}
		l.starting, l.target = false, 0
	}
	return l
}

func (l *limit) places() int64 { return int64(l.value) }

func (l *limit) set(value float64) { l.value = min(max(value, 1), l.most) }

func (l *limit) raise(value float64) { l.set(max(l.value, value)) }

// cover starts the limit at what is in flight already.
func (l *limit) cover(inFlight int64) {
	if l.starting {
		l.raise(float64(inFlight))
	}
}

// step lets the limit follow the demand at the start, because the first answers of a slow backend take many seconds.
func (l *limit) step(now bucket.Instant, inFlight int64) {
	if l.starting {
		steps := (now - l.stepped) / startStep
		l.stepped += steps * startStep
		l.raise(min(l.value+float64(steps), headroom*float64(inFlight)))
	}
}

func (l *limit) nextStep() bucket.Instant {
	if !l.starting || l.value >= l.most {
		return never
	}
	return l.stepped + startStep
}

// windowSize is smaller where a verdict is urgent and calls are few.
func (l *limit) windowSize(heldBack bool) int {
	switch {
	case l.usual.median == 0:
		return firstWindow
	case heldBack:
		return int(min(windowCalls, 2*l.value))
	}
	return windowCalls
}

// patience is how long a window waits for a call, or 0 if no time is usual yet.
func (l *limit) patience() time.Duration {
	switch {
	case l.usual.median == 0:
		return 0
	case l.starting:
		return 2 * max(l.usual.median, jitter)
	}
	return 4 * max(l.usual.median, jitter)
}

func (l *limit) judge(r reading, cfg Config) {
	if r.calls == 0 {
		return
	}
	strain := l.usual.strain(r, cfg.Errors)
	if r.heldBack {
		strain = max(strain, l.usual.crowding(r))
	}
	if strain > 1 {
		l.shrink(r, strain, cfg)
		return
	}
	if l.value > 0.9*l.descent.limit || strain < l.descent.strain/2 {
		l.descent = descent{}
	}
	l.usual.learn(r)
	l.starting = l.starting && l.usual.samples < settledCalls
	l.grow(r)
	l.good = l.value
}

func (l *limit) grow(r reading) {
	switch {
	case r.ignored:
		l.raise(r.peak * (1 + growth))
	case r.heldBack && l.value < l.target:
		l.set(min(2*l.value, l.target+1))
	case r.heldBack || l.value < headroom*r.peak:
		l.set(l.value + max(1, growth*l.value))
	}
}

func (l *limit) shrink(r reading, strain float64, cfg Config) {
	used := min(l.value, r.peak)
	if l.descent.limit == 0 || strain > 2*l.descent.strain && !r.ignored {
		l.descent = descent{used, strain}
	}
	l.starting, l.target = false, 0
	cut := used * min(max(1/strain, sharpestCut), mildestCut)
	answers := r.overdue <= 0.9*(r.calls-r.failed) && r.failures() < cfg.Breaker
	switch {
	case r.ignored:
		l.set(max(cut, l.descent.limit*sharpestCut))
		l.usual.learn(r)
	case answers && l.value <= max(1, l.descent.limit/4) && strain > 0.75*l.descent.strain:
		l.usual.accept(r)
		l.set(l.descent.limit)
		l.descent = descent{}
	default:
		l.set(cut)
	}
}

// resume begins low after an outage.
func (l *limit) resume() {
	l.good = max(l.good, l.value)
	l.target, l.descent = max(l.target, 0.75*l.good), descent{}
	l.set(l.good / 10)
}

package protect

import (
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	windowCalls = 50
	// A window spans at least windowSpan, so that one pause of a process or the network does not
	// delay all its calls.
	windowSpan = bucket.Instant(100 * time.Millisecond)
	sampleGap  = windowSpan / 200

	// Calls that are trivial or Unknown are noise. A window filters them out once they are more
	// than a fifth of its calls, and more than toleratedNoise.
	toleratedNoise = 5
	// minFilteredCalls is how many calls a filtered window needs to justify a cut.
	minFilteredCalls = 5

	never = bucket.Instant(math.MaxInt64)
)

// A window is a sample of the calls that began since the last update of the limit. Calls are
// sampled when they begin, because sampling the first to end would favour fast ones.
type window struct {
	calls       []*Call
	full        bool // no more calls are sampled
	ended       int
	medianBound time.Duration // the highest latency among the first half of the calls to end
	load

	began    bucket.Instant
	noise    int  // calls that were trivial or Unknown
	trivial  int  // calls that were trivial
	filtered bool // noise is dropped, and other calls are sampled instead
	expired  bool // the window has waited too long for those other calls
}

// load describes how the limit was used during a window.
type load struct {
	peak       float64 // the highest number of calls in flight
	inFlight   float64 // calls in flight when the last sample began
	heldBack   bool    // a request was not admitted immediately
	unenforced bool    // a call began without being admitted, as in shadow mode
}

// latencies are the median and the 10th percentile of a set of calls.
type latencies struct{ median, p10 time.Duration }

// windowStats are the measurements of a finished window.
type windowStats struct {
	load
	latencies                            // of the calls that have not failed; 0 if there are none
	endedMedian            time.Duration // the median without the overdue calls
	calls, failed, overdue float64
	filtered, trivial      bool // as in window
}

func (r windowStats) failureRate() float64 { return r.failed / r.calls }

// mostlyOverdue reports whether fewer than a tenth of the calls have ended, not counting failures.
func (r windowStats) mostlyOverdue() bool { return r.overdue > 0.9*(r.calls-r.failed) }

func (w *window) recordLoad(inFlight int64, admitted bool) {
	w.peak = max(w.peak, float64(inFlight))
	w.unenforced = w.unenforced || !admitted
	if !w.full {
		w.inFlight = float64(inFlight)
	}
}

// sample adds a call to the window, until the window has size calls that are spread over span. A
// filtered window stops sampling after timeout.
func (w *window) sample(call *Call, size int, span, timeout bucket.Instant) {
	if w.full || len(w.calls) >= size && call.start-w.lastBegan() < sampleGap {
		return
	}
	if len(w.calls) == 0 && !w.filtered {
		w.began = call.start
	}
	call.sampled = true
	w.calls = append(w.calls, call)
	w.expired = w.filtered && call.start-w.began >= timeout
	w.full = w.expired || len(w.calls) >= size && call.start-w.calls[0].start >= span
}

func (w *window) lastBegan() bucket.Instant { return w.calls[len(w.calls)-1].start }

// end records the end of a call, and starts to filter the window if it has too much noise.
func (w *window) end(call *Call) {
	if !call.sampled {
		return
	}
	if call.outcome == Succeeded && (!w.halfEnded() || w.medianBound == 0) {
		w.medianBound = max(w.medianBound, call.latency)
	}
	w.ended++
	if !call.isNoise() {
		return
	}
	w.noise++
	if call.trivial {
		w.trivial++
	}
	if w.filtered = w.filtered || w.noise > max(toleratedNoise, len(w.calls)/5); w.filtered && !w.expired {
		sampled := len(w.calls)
		w.calls = slices.DeleteFunc(w.calls, (*Call).isNoise)
		w.ended, w.full = w.ended-(sampled-len(w.calls)), false
	}
}

func (c *Call) isNoise() bool { return c.owner == nil && (c.trivial || c.outcome == Unknown) }

func (w *window) halfEnded() bool { return 2*w.ended > len(w.calls) }

// due returns when the window is finished: when every sampled call has ended or is older than
// timeout. With a timeout of 0, the window waits until its median is known.
func (w *window) due(timeout time.Duration) bucket.Instant {
	if timeout == 0 && w.halfEnded() {
		timeout = w.medianBound
	}
	switch {
	case w.full && w.ended == len(w.calls):
		return w.lastBegan()
	case w.full && timeout > 0:
		return w.lastBegan() + bucket.Instant(timeout)
	}
	return never
}

// measure returns the window's statistics. A call that is still in flight is overdue, and its age
// counts as its latency.
func (w *window) measure(now bucket.Instant) windowStats {
	r := windowStats{load: w.load, filtered: w.filtered, trivial: w.trivial > 0}
	// With this many trivial calls, the 10th percentile would be one of them.
	skipTrivial := w.filtered || w.trivial > toleratedFailures && w.trivial > len(w.calls)/10
	samples := make([]time.Duration, 0, len(w.calls))
	for _, call := range w.calls {
		switch {
		case call.owner != nil:
			r.overdue++
			samples = append(samples, time.Duration(now-call.start))
		case call.trivial && skipTrivial:
		case call.outcome == Succeeded, call.outcome == Abandoned:
			samples = append(samples, call.latency)
		case call.outcome == Failed:
			r.failed++
		}
	}
	r.calls = r.failed + float64(len(samples))
	if len(samples) > 0 {
		slices.Sort(samples)
		r.median, r.p10 = clampLatency(samples[len(samples)/2]), clampLatency(samples[len(samples)/10])
		r.endedMedian = samples[(len(samples)-int(r.overdue))/2]
	}
	return r
}

func (w *window) reset() {
	for _, call := range w.calls {
		call.sampled = false
	}
	clear(w.calls)
	*w = window{calls: w.calls[:0]}
}

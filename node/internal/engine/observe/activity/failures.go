package activity

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/overview"
)

// TickInterval is how often the counters should be recorded.
const TickInterval = 10 * time.Second

const (
	// latestCalls is the number of calls by which a counter is judged, if there were that many.
	latestCalls = 20
	// After recoveredCalls successes in a row, earlier failures are no longer the norm.
	recoveredCalls = 5
	minFailures    = 3 // fewer may be an operator's trial
	// mostly is well above a half, because a remote middleware may need a second call for each request.
	mostly = 0.6

	maxErrorRunes = 400
)

// A step is the increase of a counter within one tick.
type step struct {
	at            time.Time
	calls, failed uint64
}

type series struct {
	calls, failed uint64 // the totals
	steps         []step // oldest first
}

// Failures keeps the recent history of error counters. The zero value is ready for use. It is safe for
// concurrent use.
type Failures struct {
	mu     sync.Mutex
	series map[[2]string]*series // by kind and name
}

// Record reads the counters, and returns those that have had failures within the last period.
func (f *Failures) Record(now time.Time, read func() []overview.ErrorCount) (recent []overview.Failure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.series == nil {
		f.series = make(map[[2]string]*series)
	}
	for _, c := range read() {
		if c.Calls == 0 && c.Failed == 0 {
			continue
		}
		id := [2]string{c.Kind, c.Name}
		if f.series[id] == nil {
			f.series[id] = new(series)
		}
		f.series[id].record(now, c)
		if failure := f.series[id].summarize(now); failure.Failed > 0 {
			failure.Kind = c.Kind
			failure.Name = c.Name
			failure.LastError = fmt.Sprintf("%.*s", maxErrorRunes, c.LastError)
			recent = append(recent, failure)
		}
	}
	return recent
}

func (s *series) record(now time.Time, c overview.ErrorCount) {
	s.steps = slices.DeleteFunc(s.steps, func(old step) bool { return now.Sub(old.at) > period })
	next := step{now, c.Calls - min(s.calls, c.Calls), c.Failed - min(s.failed, c.Failed)}
	s.calls = c.Calls
	s.failed = c.Failed
	if next.calls == 0 && next.failed == 0 {
		return
	}
	// A doctor that is run in a loop must not grow the series without bound.
	if n := len(s.steps); n >= 2*int(period/TickInterval) && now.Sub(s.steps[n-1].at) < TickInterval {
		s.steps[n-1].calls += next.calls
		s.steps[n-1].failed += next.failed
		return
	}
	s.steps = append(s.steps, next)
}

// summarize judges by the latest calls, so that neither a long healthy past hides a new failure, nor a
// long outage its end.
func (s *series) summarize(now time.Time) (f overview.Failure) {
	isJudged := s.calls == 0
	for i, step := range slices.Backward(s.steps) {
		if f.Failed == 0 {
			f.Age = now.Sub(step.at)
		}
		f.Calls += step.calls
		f.Failed += step.failed
		hasRecovered := f.Failed == 0 && f.Calls >= recoveredCalls
		if isJudged || (f.Calls < latestCalls && i > 0 && !hasRecovered) {
			continue
		}
		isJudged = true
		if f.Failed >= minFailures && float64(f.Failed) > mostly*float64(f.Calls) {
			f.Mostly = true
			f.Calls = max(f.Calls, f.Failed) // the two are not read at the same instant
			break
		}
	}
	return f
}

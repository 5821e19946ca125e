package survey

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/overview"
)

// A Name identifies a limit. With an empty Limit it identifies a policy, and the zero Name stands
// for all policies.
type Name struct{ Policy, Limit string }

// Figures holds counts or rates of checks, indexed by the constants below.
type Figures [6]float64

// The indexes of Figures. A limit has only Denied and ShadowDenied. ByRule and DeniedByRule count
// decisions of fallbacks.
const (
	Admitted = iota
	Denied
	ByRule
	DeniedByRule
	Forwarded
	ShadowDenied
)

// Counters returns the cumulative counts since the node started.
type Counters func() map[Name]Figures

// maxNames is how many of the busiest policies and limits a step retains.
const maxNames = 200

// A History holds the check rates of the last half hour. The zero value is ready for use. It is
// safe for concurrent use.
type History struct {
	mu                sync.Mutex
	previous, current reading // the counters at the start of the previous and the current step
	steps             [overview.Steps]step
}

type reading struct {
	at     time.Time
	counts map[Name]Figures
}

type step struct {
	number int64
	rates  map[Name]Figures // immutable
}

func stepAt(t time.Time) int64 { return max(t.UnixNano()/int64(overview.Step), overview.Steps) }

// Record completes the current step if its time has passed. Call it once a second.
func (h *History) Record(now time.Time, read Counters) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.current.at.IsZero() {
		h.previous.at, h.current.at = now, now
	}
	number := stepAt(h.current.at)
	if number == stepAt(now) {
		return
	}
	h.previous, h.current = h.current, reading{now, read()}
	h.steps[number%overview.Steps] = step{number, busiest(h.current.ratesSince(h.previous))}
}

func (r reading) ratesSince(before reading) map[Name]Figures {
	rates, seconds := make(map[Name]Figures), max(r.at.Sub(before.at).Seconds(), 1)
	for name, f := range r.counts {
		if prev := before.counts[name]; f != prev {
			for i := range f {
				f[i] = rounded((f[i] - prev[i]) / seconds)
			}
			rates[name] = f
		}
	}
	return rates
}

func rounded(rate float64) float64 { return math.Round(rate*100) / 100 }

func busiest(rates map[Name]Figures) map[Name]Figures {
	if len(rates) <= maxNames {
		return rates
	}
	checks := func(n Name) float64 { return rates[n][Admitted] + rates[n][Denied] }
	top := make(map[Name]Figures, maxNames)
	names := slices.SortedFunc(maps.Keys(rates), func(a, b Name) int { return cmp.Compare(checks(b), checks(a)) })
	for _, n := range names[:maxNames] {
		top[n] = rates[n]
	}
	return top
}

// Rates holds the rates of each step, oldest first.
type Rates [overview.Steps]map[Name]Figures

// minRateWindow is the shortest time over which the current rates are measured.
const minRateWindow = 3 * time.Second

// Read returns the rates. The last entry covers the current step, and also the previous one if that
// has just ended.
func (h *History) Read(now time.Time, read Counters) *Rates {
	h.Record(now, read)
	h.mu.Lock()
	defer h.mu.Unlock()
	all, last := new(Rates), int64(overview.Steps-1)
	for i := range last {
		if number := stepAt(now) - last + i; h.steps[number%overview.Steps].number == number {
			all[i] = h.steps[number%overview.Steps].rates
		}
	}
	since := h.current
	if now.Sub(since.at) < minRateWindow {
		since = h.previous
	}
	all[last] = reading{now, read()}.ratesSince(since)
	return all
}

// Now returns the current rates of a policy or a limit.
func (r *Rates) Now(name Name) Figures { return r[len(r)-1][name] }

// Series returns the time series of one figure, with each point averaged over the given number of
// steps. It returns nil if all points are 0.
func (r *Rates) Series(name Name, kind, steps int) (series []float64) {
	for i, step := range r {
		if rate := step[name][kind]; rate > 0 {
			if series == nil {
				series = make([]float64, len(r)/steps)
			}
			series[i/steps] = rounded(series[i/steps] + rate/float64(steps))
		}
	}
	return series
}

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

// Name names a limit. Without Limit it names a policy, and the zero Name stands for all policies.
type Name struct{ Policy, Limit string }

// Figures are counts of checks, or rates, by the constants below.
type Figures [5]float64

// Kinds of checks. A limit has only Denied.
const (
	Admitted = iota
	Denied
	ByRule
	DeniedByRule
	Forwarded
)

// Counters returns all counts since the node was made.
type Counters func() map[Name]Figures

// maxNames is for how many of the busiest policies and limits a step is kept.
const maxNames = 200

// History has the rates of the last half hour. The zero value is ready for use, and safe for concurrent use.
type History struct {
	mu            sync.Mutex
	before, begun reading // when the last step began, and the one under way
	steps         [overview.Steps]step
}

type reading struct {
	at     time.Time
	counts map[Name]Figures
}

type step struct {
	number int64
	rates  map[Name]Figures // never changed
}

func stepAt(t time.Time) int64 { return max(t.UnixNano()/int64(overview.Step), overview.Steps) }

// Record ends the step under way if its time is over. Call it once a second.
func (h *History) Record(now time.Time, read Counters) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.begun.at.IsZero() {
		h.before.at, h.begun.at = now, now
	}
	number := stepAt(h.begun.at)
	if number == stepAt(now) {
		return
	}
	h.before, h.begun = h.begun, reading{now, read()}
	h.steps[number%overview.Steps] = step{number, busiest(h.begun.ratesSince(h.before))}
}

func (r reading) ratesSince(before reading) map[Name]Figures {
	rates, seconds := make(map[Name]Figures), max(r.at.Sub(before.at).Seconds(), 1)
	for name, f := range r.counts {
		if was := before.counts[name]; f != was {
			for i := range f {
				f[i] = rounded((f[i] - was[i]) / seconds)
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
	some := make(map[Name]Figures, maxNames)
	for _, n := range slices.SortedFunc(maps.Keys(rates), func(a, b Name) int { return cmp.Compare(checks(b), checks(a)) })[:maxNames] {
		some[n] = rates[n]
	}
	return some
}

// Rates are the rates of each step, the oldest first.
type Rates [overview.Steps]map[Name]Figures

// leastNow is the shortest time over which the present rates are taken.
const leastNow = 3 * time.Second

// Read returns the rates. The last entry covers the step under way, and the one before it if that has just ended.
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
	since := h.begun
	if now.Sub(since.at) < leastNow {
		since = h.before
	}
	all[last] = reading{now, read()}.ratesSince(since)
	return all
}

// Now returns the present rates.
func (r *Rates) Now(of Name) Figures { return r[len(r)-1][of] }

// Series returns the rates of one kind, each as the mean of so many steps. It is nil if all are 0.
func (r *Rates) Series(of Name, kind, steps int) (series []float64) {
	for i, step := range r {
		if rate := step[of][kind]; rate > 0 {
			if series == nil {
				series = make([]float64, len(r)/steps)
			}
			series[i/steps] = rounded(series[i/steps] + rate/float64(steps))
		}
	}
	return series
}

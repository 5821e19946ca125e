package coverage

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// TickInterval is how often Tick must be called. Times in this package are counted in ticks.
const TickInterval = time.Second

const (
	samplesPerTick = 20  // of each class
	maxSamples     = 200 // the samples that a quiet node saves up
	missesCountFor = 15 * 60
	metCountsFor   = 60 * 60
	sweepEvery     = 10

	// These bound what clients can make a node store. Other needs are bounded by the policies.
	maxAttributes = 100
	maxTiers      = 10
	maxNameBytes  = 40

	maxReported = 200
)

// Each class of calls has its own samples, so that frequent ones do not hide the others.
const (
	plainChecks = iota
	checksWithCosts
	reservations
	settlements
	classes
)

// A Kind is a kind of Need. Its values are sent between nodes.
type Kind string

// The kinds of needs.
const (
	Condition Kind = "condition" // an attribute in the policy's when
	Key       Kind = "key"       // a part of its key
	Detail    Kind = "detail"    // an attribute that selects one of its limits or weights
	Unit      Kind = "unit"      // a cost in a unit
	Tier      Kind = "tier"      // the definition of a tier that requests have; it has no policy
	InFlight  Kind = "in_flight" // reservations
	Price     Kind = "price"     // a price for usage that calls have; it has no policy
)

// A Need is something without which a limit does not apply.
type Need struct {
	Kind         Kind
	Policy, Name string
}

func (n Need) compare(o Need) int {
	return cmp.Or(cmp.Compare(n.Policy, o.Policy), cmp.Compare(n.Kind, o.Kind), cmp.Compare(n.Name, o.Name))
}

// evidence is what the samples show about a need.
type evidence struct {
	misses      int
	missedUntil int64
	metUntil    int64
	uses        uint64 // the last result of Watcher.uses
}

// A Watcher samples the requests of one node. The zero value samples nothing until SetRules is called.
// All methods are safe for concurrent use.
type Watcher struct {
	samples [classes]atomic.Int32 // how many more may be taken

	mu           sync.Mutex
	now          int64
	set          *rules.Set
	conditional  []*rules.Rule // the policies with a when
	next         int           // the index in conditional at which the next sample continues
	needs        map[Need]*evidence
	tiers        []string // those that the policies name
	unknownTiers int
	arriving     map[string]*int64 // by attribute: until when it counts as sent
	unpriced     map[Need]int64    // until when each is reported
}

// SetRules discards the evidence about earlier policies.
func (w *Watcher) SetRules(set *rules.Set) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.set, w.tiers = set, set.Policies.TierLabels()
	w.needs, w.unknownTiers = make(map[Need]*evidence), 0
	if w.arriving == nil {
		w.arriving = make(map[string]*int64)
	}
	w.conditional = nil
	w.unpriced = nil
	for _, name := range set.Policies.Names() {
		if r, _ := set.Rule(name); len(r.Policy.When) > 0 && !r.Policy.Unlimited {
			w.conditional = append(w.conditional, r)
		}
	}
	for i := range w.samples {
		w.samples[i].Store(maxSamples)
	}
}

// Tick allows more samples, and expires old evidence.
func (w *Watcher) Tick() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now++
	for i := range w.samples {
		w.samples[i].Store(min(max(w.samples[i].Load(), 0)+samplesPerTick, maxSamples))
	}
	if w.now%sweepEvery != 0 {
		return
	}
	maps.DeleteFunc(w.arriving, func(_ string, until *int64) bool { return *until <= w.now })
	for n, e := range w.needs {
		if !w.isMet(n) && e.missedUntil <= w.now {
			delete(w.needs, n)
			if n.Kind == Tier {
				w.unknownTiers--
			}
		}
	}
}

// note records that a sample meets or misses a need.
func (w *Watcher) note(n Need, met bool) {
	e := w.needs[n]
	if e == nil {
		e = &evidence{uses: w.uses(n)}
		w.needs[n] = e
	}
	if met {
		e.misses, e.metUntil = 0, w.now+metCountsFor
	} else {
		e.misses, e.missedUntil = e.misses+1, w.now+missesCountFor
	}
}

// uses returns a counter that grows only while a need is met, or 0 if there is none. Unlike the samples,
// it also shows the rare callers of a busy node.
func (w *Watcher) uses(n Need) uint64 {
	if n.Kind != Condition && n.Kind != Key && n.Kind != InFlight {
		return 0
	}
	r, err := w.set.Rule(n.Policy)
	if err != nil {
		return 0
	}
	decided, slots := r.Uses()
	if n.Kind == InFlight {
		return slots
	}
	return decided
}

func (w *Watcher) isMet(n Need) bool {
	if until := w.arriving[n.Name]; (n.Kind == Condition || n.Kind == Detail) && until != nil && *until > w.now {
		return true
	}
	e := w.needs[n]
	if e == nil {
		return false
	}
	if uses := w.uses(n); uses != e.uses {
		e.uses = uses
		w.note(n, true)
	}
	return e.metUntil > w.now
}

// A Report is the evidence of one node.
type Report struct {
	Missed     []Missed // the needs that the node has only seen missed
	Met        []Need   // of those that it was asked about
	Attributes []string // those that arrive
	Unpriced   []Need   // not in Missed, where release 0.4 would take them for attributes
}

// Missed is a need with the number of samples that missed it.
type Missed struct {
	Need
	Samples int
}

// Report returns the node's evidence, including which of the suspects it has seen met.
func (w *Watcher) Report(suspects []Need) (r Report) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for n, e := range w.needs {
		if e.missedUntil > w.now && !w.isMet(n) {
			r.Missed = append(r.Missed, Missed{n, e.misses})
		}
	}
	slices.SortFunc(r.Missed, func(a, b Missed) int { return a.compare(b.Need) })
	r.Missed = r.Missed[:min(len(r.Missed), maxReported)]
	r.Unpriced = w.reportUnpriced()
	for _, n := range suspects {
		if w.isMet(n) {
			r.Met = append(r.Met, n)
		}
	}
	for name, until := range w.arriving {
		if *until > w.now {
			r.Attributes = append(r.Attributes, name)
		}
	}
	return r
}

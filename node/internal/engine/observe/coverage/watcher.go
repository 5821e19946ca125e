package coverage

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/overview"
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
	maxShapes     = 50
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
	Condition Kind = "condition"  // an attribute in the policy's when
	Key       Kind = "key"        // a part of its key
	Detail    Kind = "detail"     // an attribute that selects one of its limits or weights
	Unit      Kind = "unit"       // a cost in a unit
	Tier      Kind = "tier"       // the definition of a tier that requests have; it has no policy
	InFlight  Kind = "in_flight"  // reservations
	Price     Kind = "price"      // a price for usage that calls have; it has no policy
	Match     Kind = "match"      // any request; missing it is no gap, but makes a Mismatch more suspicious
	Together  Kind = "descriptor" // an Envoy descriptor with all attributes of its when and key
	After     Kind = "after"      // cost.after, because Envoy sends zero hits
	HitsUnit  Kind = "hits"       // a unit for Envoy's hits, which count as requests here and as tokens elsewhere
	Admission Kind = "admission"  // a check before the request, because a charge after the response denies nothing
)

// severalHits names an Admission that is missed by descriptors whose phase is unknown.
const severalHits = "hits"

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
	candidates   []*rules.Rule // the policies that can limit a request without a policy name
	next         int           // the index in candidates at which the next sample continues
	needs        map[Need]*evidence
	tiers        []string // those that the policies name
	unknownTiers int
	arriving     map[string]*int64 // by attribute: until when it counts as sent
	unpriced     map[Need]int64    // until when each is reported
	shapes       map[shapeID]*shape
	domains      map[string]bool   // those that the policies name
	probe        map[string]string // reused by accepts
}

// SetRules discards the evidence if the policies have changed. The same ones may be activated again when a
// node joins, or when a daemon that has started reads its source again.
func (w *Watcher) SetRules(set *rules.Set) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.set == nil {
		w.arriving = make(map[string]*int64)
		w.probe = make(map[string]string)
	}
	if w.set == nil || !areSame(w.set.Policies, set.Policies) {
		w.needs, w.unknownTiers = make(map[Need]*evidence), 0
		w.shapes = make(map[shapeID]*shape)
		w.unpriced = nil
	}
	w.set, w.tiers = set, set.Policies.TierLabels()
	w.candidates = nil
	w.domains = make(map[string]bool)
	for _, name := range set.Policies.Names() {
		r, _ := set.Rule(name)
		if !r.Policy.IsOnlyNamed() && !r.Policy.Unlimited {
			w.candidates = append(w.candidates, r)
		}
		for _, value := range r.Policy.When[domain].OneOf {
			w.domains[value] = true
		}
	}
	for i := range w.samples {
		w.samples[i].Store(maxSamples)
	}
}

// areSame reports whether two sets are one, or were parsed from the same text.
func areSame(a, b *policy.Set) bool { return a == b || a.Text() != "" && a.Text() == b.Text() }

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
	w.expireShapes()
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
	if n.Policy == "" || !slices.Contains([]Kind{Condition, Key, InFlight, Match, Together}, n.Kind) {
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
	Missed        []Missed // the needs that the node has only seen missed
	Met           []Need   // of those that it was asked about
	Attributes    []string // those that arrive
	Unpriced      []Need   // not in Missed, which has only attributes
	MissedByEnvoy []Missed // nor are these
	Mismatches    []Mismatch
	Listeners     []overview.Gap // see node.Config.ListenerGaps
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
		switch {
		case n.Kind == Match || e.missedUntil <= w.now || w.isMet(n):
		case n.Kind == Together || n.Kind == After || n.Kind == Admission:
			r.MissedByEnvoy = append(r.MissedByEnvoy, Missed{n, e.misses})
		default:
			r.Missed = append(r.Missed, Missed{n, e.misses})
		}
	}
	r.Missed = firstMissed(r.Missed)
	r.MissedByEnvoy = firstMissed(r.MissedByEnvoy)
	r.Mismatches = w.reportShapes()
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

func firstMissed(all []Missed) []Missed {
	slices.SortFunc(all, func(a, b Missed) int { return a.compare(b.Need) })
	return all[:min(len(all), maxReported)]
}

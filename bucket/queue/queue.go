package queue

import (
	"maps"
	"math"
	"slices"
	"time"
)

// Waiter is one request. Its fields must not change while it waits.
type Waiter[T any] struct {
	// Tier is the rank of its tier, of which 0 is the best, and Weight the share of that tier, above 0.
	Tier   uint8
	Weight float64
	Flow   uint64
	// Cost is above 0, in any unit that all waiters of the queue have.
	Cost float64
	// Since orders a flow: a request that has waited elsewhere keeps its place.
	Since time.Duration
	Value T

	flow *flow[T] // nil unless it waits
}

// Queue has the waiters of one key. The zero value is empty and ready for use. It is not safe for concurrent use. Most methods take time in
// proportion to the number of waiters, so bound that.
type Queue[T any] struct {
	tiers  []*tier[T] // the best first
	served float64    // the tag of the tier that was served last
	len    int
}

type tier[T any] struct {
	rank                uint8
	weight, tag, served float64
	flows               map[uint64]*flow[T]
	active              []*flow[T] // those with waiters, as they came
}

type flow[T any] struct {
	tier      *tier[T]
	tag, cost float64
	waiters   []*Waiter[T]
}

// Len returns the number of waiters.
func (q *Queue[T]) Len() int { return q.len }

func (q *Queue[T]) tierOf(w *Waiter[T]) *tier[T] {
	at, found := slices.BinarySearchFunc(q.tiers, w.Tier, func(t *tier[T], rank uint8) int { return int(t.rank) - int(rank) })
	if !found {
		q.tiers = slices.Insert(q.tiers, at, &tier[T]{rank: w.Tier, flows: make(map[uint64]*flow[T])})
	}
	q.tiers[at].weight = w.Weight
	return q.tiers[at]
}

// maxIdle bounds the flows of a tier that are remembered without waiters.
const maxIdle = 256

func (t *tier[T]) flowOf(w *Waiter[T]) *flow[T] {
	if t.flows[w.Flow] == nil {
		if len(t.flows) >= len(t.active)+maxIdle {
			t.forgetIdle()
		}
		t.flows[w.Flow] = &flow[T]{tier: t}
	}
	return t.flows[w.Flow]
}

// forgetIdle forgets the half of the idle flows that has had least, and so gains least by it.
func (t *tier[T]) forgetIdle() {
	var tags []float64
	for _, f := range t.flows {
		if len(f.waiters) == 0 {
			tags = append(tags, f.tag)
		}
	}
	slices.Sort(tags)
	maps.DeleteFunc(t.flows, func(_ uint64, f *flow[T]) bool { return len(f.waiters) == 0 && f.tag <= tags[len(tags)/2] })
}

// Add puts a waiter into its flow.
func (q *Queue[T]) Add(w *Waiter[T]) {
	t := q.tierOf(w)
	f := t.flowOf(w)
	if len(f.waiters) == 0 {
		t.tag, f.tag, f.cost = max(t.tag, q.served), max(f.tag, t.served), 0
		t.active = append(t.active, f)
	}
	at := len(f.waiters)
	for at > 0 && f.waiters[at-1].Since > w.Since {
		at--
	}
	f.waiters, f.cost, w.flow = slices.Insert(f.waiters, at, w), f.cost+w.Cost, f
	q.len++
}

// BestTier returns the best tier that has waiters, or the worst that can be if none has.
func (q *Queue[T]) BestTier() uint8 {
	for _, t := range q.tiers {
		if len(t.active) > 0 {
			return t.rank
		}
	}
	return math.MaxUint8
}

// Remove takes a waiter out, at no cost to its flow. It does nothing if the waiter does not wait.
func (q *Queue[T]) Remove(w *Waiter[T]) {
	f := w.flow
	if f == nil {
		return
	}
	f.waiters, f.cost, w.flow = without(f.waiters, w), f.cost-w.Cost, nil
	if q.len--; len(f.waiters) == 0 {
		f.tier.active, f.waiters = without(f.tier.active, f), nil
	}
}

func without[E comparable](all []E, one E) []E {
	at := slices.Index(all, one)
	return slices.Delete(all, at, at+1)
}

// First returns the waiter that goes next, or nil.
func (q *Queue[T]) First() *Waiter[T] {
	var first *tier[T]
	for _, t := range q.tiers {
		if len(t.active) > 0 && (first == nil || t.tag < first.tag) {
			first = t
		}
	}
	if first == nil {
		return nil
	}
	next := first.active[0]
	for _, f := range first.active {
		if f.tag < next.tag {
			next = f
		}
	}
	return next.waiters[0]
}

// Serve takes out the waiter that First has returned, and charges its flow and its tier.
func (q *Queue[T]) Serve(w *Waiter[T]) {
	f, t := w.flow, w.flow.tier
	// If only new flows are served, their tags are all the same. Time moves on even so, or a flow that has been served would never go again.
	q.served, t.served = t.tag, max(f.tag, t.served+w.Cost/float64(2*len(t.active)))
	t.tag += w.Cost / t.weight
	f.tag += w.Cost
	q.Remove(w)
}

// Correct charges the flow and the tier of a waiter that was served with more, or with less. Nobody gets credit for the time before now.
func (q *Queue[T]) Correct(w *Waiter[T], more float64) {
	t := q.tierOf(w)
	f := t.flowOf(w)
	t.tag, f.tag = max(t.tag+more/t.weight, q.served), max(f.tag+more, min(f.tag, t.served))
}

// Ahead returns the cost that is served before a waiter, if nobody comes or leaves. It takes the waiters of another flow for equal in cost.
func (q *Queue[T]) Ahead(w *Waiter[T]) float64 {
	own, t := w.flow, w.flow.tier
	var ahead float64
	for _, before := range own.waiters[:slices.Index(own.waiters, w)] {
		ahead += before.Cost
	}
	tag, winsTies := own.tag+ahead, true
	for _, f := range t.active {
		if winsTies = winsTies && f != own; f != own {
			ahead += servedWithin(tag-f.tag, f.cost, len(f.waiters), winsTies)
		}
	}
	tag = t.tag + ahead/t.weight
	for _, other := range q.tiers {
		if other == t || len(other.active) == 0 {
			continue
		}
		cost, waiters := 0.0, 0
		for _, f := range other.active {
			cost, waiters = cost+f.cost, waiters+len(f.waiters)
		}
		ahead += servedWithin((tag-other.tag)*other.weight, cost, waiters, other.rank < t.rank)
	}
	return ahead
}

// servedWithin returns the cost of those of some waiters that start before so much of their cost is served.
func servedWithin(lead, cost float64, waiters int, winsTies bool) float64 {
	each, tie := cost/float64(waiters), -1e-9
	if winsTies {
		tie = -tie
	}
	return each * min(max(math.Ceil(lead/each+tie), 0), float64(waiters))
}

// Last returns the waiter that makes room in a full queue: the last one of the longest flow, by cost and weight. It is nil if nobody waits.
func (q *Queue[T]) Last() (last *Waiter[T]) {
	longest := math.Inf(-1)
	for _, t := range q.tiers {
		for _, f := range t.active {
			if length := f.cost / t.weight; length >= longest {
				longest, last = length, f.waiters[len(f.waiters)-1]
			}
		}
	}
	return last
}

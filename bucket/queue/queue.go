package queue

import (
	"maps"
	"math"
	"slices"
	"time"
)

// A Waiter is one queued request. Its fields must not change while it is queued.
type Waiter[T any] struct {
	// Tier is the rank of its tier, where 0 is the highest. Weight is that tier's share, and must
	// be positive.
	Tier   uint8
	Weight float64
	Flow   uint64
	// Cost must be positive, and in the same unit for all waiters of a queue.
	Cost float64
	// Since is the arrival time that orders a flow, so a request that has waited elsewhere keeps
	// its position.
	Since time.Duration
	Value T

	flow *flow[T] // nil unless queued
}

// A Queue holds the waiters of one key. The zero value is an empty queue. It is not safe for
// concurrent use. Most methods take time linear in the number of waiters, so the caller should
// bound it.
type Queue[T any] struct {
	tiers  []*tier[T] // in order of rank
	served float64    // tag of the tier that was served last
	len    int
}

type tier[T any] struct {
	rank                uint8
	weight, tag, served float64
	flows               map[uint64]*flow[T]
	active              []*flow[T] // flows with waiters, in order of arrival
}

type flow[T any] struct {
	tier      *tier[T]
	tag, cost float64
	waiters   []*Waiter[T]
}

// Len returns the number of waiters.
func (q *Queue[T]) Len() int { return q.len }

func (q *Queue[T]) tierOf(w *Waiter[T]) *tier[T] {
	byRank := func(t *tier[T], rank uint8) int { return int(t.rank) - int(rank) }
	at, found := slices.BinarySearchFunc(q.tiers, w.Tier, byRank)
	if !found {
		q.tiers = slices.Insert(q.tiers, at, &tier[T]{rank: w.Tier, flows: make(map[uint64]*flow[T])})
	}
	q.tiers[at].weight = w.Weight
	return q.tiers[at]
}

// maxIdle bounds how many flows without waiters a tier remembers.
const maxIdle = 256

func (t *tier[T]) flowOf(w *Waiter[T]) *flow[T] {
	if t.flows[w.Flow] == nil {
		if len(t.flows) >= len(t.active)+maxIdle {
			t.evictIdle()
		}
		t.flows[w.Flow] = &flow[T]{tier: t}
	}
	return t.flows[w.Flow]
}

// evictIdle forgets the half of the idle flows with the smallest tags, which gain least from being
// forgotten.
func (t *tier[T]) evictIdle() {
	var tags []float64
	for _, f := range t.flows {
		if len(f.waiters) == 0 {
			tags = append(tags, f.tag)
		}
	}
	slices.Sort(tags)
	median := tags[len(tags)/2]
	maps.DeleteFunc(t.flows, func(_ uint64, f *flow[T]) bool { return len(f.waiters) == 0 && f.tag <= median })
}

// Add queues a waiter.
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

// BestTier returns the lowest rank that has waiters, or math.MaxUint8 if the queue is empty.
func (q *Queue[T]) BestTier() uint8 {
	for _, t := range q.tiers {
		if len(t.active) > 0 {
			return t.rank
		}
	}
	return math.MaxUint8
}

// Remove dequeues a waiter without charging its flow. It does nothing if the waiter is not queued.
func (q *Queue[T]) Remove(w *Waiter[T]) {
	f := w.flow
	if f == nil {
		return
	}
	f.waiters = without(f.waiters, w)
	f.cost = f.cost - w.Cost
	w.flow = nil
	q.len--
	if len(f.waiters) == 0 {
		f.tier.active, f.waiters = without(f.tier.active, f), nil
	}
}

func without[E comparable](all []E, one E) []E {
	at := slices.Index(all, one)
	return slices.Delete(all, at, at+1)
}

// tieWidth is the fraction of a cost up to which tags count as equal. Otherwise rounding errors would
// order flows, instead of their arrival.
const tieWidth = 1e-9

// First returns the waiter to serve next, or nil.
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
		if next.tag-f.tag > tieWidth*f.waiters[0].Cost {
			next = f
		}
	}
	return next.waiters[0]
}

// Serve dequeues the waiter that First returned, and charges its flow and its tier.
func (q *Queue[T]) Serve(w *Waiter[T]) {
	f, t := w.flow, w.flow.tier
	// New flows all start with the same tag. Virtual time must advance even if only they are
	// served, or they would starve a flow that was served before.
	q.served, t.served = t.tag, max(f.tag, t.served+w.Cost/float64(2*len(t.active)))
	t.tag += w.Cost / t.weight
	f.tag += w.Cost
	q.Remove(w)
}

// Correct adds more, which may be negative, to the cost charged for a waiter that was served. A
// refund does not move a tag behind the current virtual time.
func (q *Queue[T]) Correct(w *Waiter[T], more float64) {
	t := q.tierOf(w)
	f := t.flowOf(w)
	t.tag, f.tag = max(t.tag+more/t.weight, q.served), max(f.tag+more, min(f.tag, t.served))
}

// Ahead estimates the total cost that will be served before w, if no waiter arrives or leaves. It
// assumes that the waiters of another flow have equal costs.
func (q *Queue[T]) Ahead(w *Waiter[T]) float64 {
	own, t := w.flow, w.flow.tier
	var ahead float64
	for _, before := range own.waiters[:slices.Index(own.waiters, w)] {
		ahead += before.Cost
	}
	tag, winsTies := own.tag+ahead, true
	for _, f := range t.active {
		winsTies = winsTies && f != own
		if f != own {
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

// servedWithin returns the cost of the waiters that start before lead is served, out of the given
// number of waiters with a total cost.
func servedWithin(lead, cost float64, waiters int, winsTies bool) float64 {
	each, tie := cost/float64(waiters), -tieWidth
	if winsTies {
		tie = -tie
	}
	return each * min(max(math.Ceil(lead/each+tie), 0), float64(waiters))
}

// Last returns the waiter to evict from a full queue: the last one of the flow with the highest
// cost relative to its weight. It returns nil if the queue is empty.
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

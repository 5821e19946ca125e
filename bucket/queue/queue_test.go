package queue

import (
	"math"
	"testing"

	"pgregory.net/rapid"
)

type waiter = Waiter[int]

func serve(q *Queue[int]) *waiter {
	w := q.First()
	q.Serve(w)
	return w
}

func TestLightUserIsNext(t *testing.T) {
	var q Queue[int]
	for i := range 1000 {
		q.Add(&waiter{Weight: 1, Cost: 1, Value: i})
	}
	for i := range 50 {
		if w := serve(&q); w.Value != i {
			t.Fatalf("number %d is served as %d", w.Value, i)
		}
	}
	light := &waiter{Weight: 1, Cost: 1, Flow: 1}
	if q.Add(light); q.First() != light || q.Ahead(light) != 0 || q.Last().Value != 999 {
		t.Errorf("first is %+v, last %+v, and %v is ahead of the light user", q.First(), q.Last(), q.Ahead(light))
	}
}

func TestTiersShareByWeight(t *testing.T) {
	var q Queue[int]
	for tier, weight := range []float64{100, 10, 1} {
		for flow := range 1 + 50*tier { // many tenants do not help a tier
			q.Add(&waiter{Tier: uint8(tier), Weight: weight, Flow: uint64(flow), Cost: 1})
		}
	}
	var served [3]int
	for i, last := 0, 0; i < 11_100; i++ {
		w := serve(&q)
		q.Add(w)
		if served[w.Tier]++; w.Tier == 2 {
			last = i
		} else if i-last > 113 {
			t.Fatalf("the lowest tier has paused for %d turns", i-last)
		}
	}
	for tier, want := range []int{10_000, 1000, 100} {
		if math.Abs(float64(served[tier]-want)) > 2 {
			t.Errorf("served are %v", served)
		}
	}
}

// TestWrongEstimates: one tenant says 1 and takes 10, and one says 5 and takes 5.
func TestWrongEstimates(t *testing.T) {
	var q Queue[int]
	q.Add(&waiter{Weight: 1, Flow: 0, Cost: 1, Value: 10})
	q.Add(&waiter{Weight: 1, Flow: 1, Cost: 5, Value: 5})
	var used [2]float64
	var running []*waiter
	for range 3000 {
		w := serve(&q)
		used[w.Flow] += float64(w.Value)
		q.Add(w)
		if running = append(running, w); len(running) > 15 {
			q.Correct(running[0], float64(running[0].Value)-running[0].Cost)
			running = running[1:]
		}
	}
	if ratio := used[0] / used[1]; ratio < 0.97 || ratio > 1.03 {
		t.Errorf("they have used %v", used)
	}
}

// TestAhead: after any history, exactly as much is served before each waiter as Ahead has said, and no more than its share allows.
func TestAhead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q Queue[int]
		var all []*waiter
		for _, step := range rapid.SliceOfN(rapid.IntRange(0, 17), 30, 200).Draw(t, "steps") {
			switch {
			case step < 12:
				all = append(all, &waiter{Tier: uint8(step % 3), Weight: float64(int(16) >> (2 * (step % 3))), Flow: uint64(step / 3), Cost: 1})
				q.Add(all[len(all)-1])
			case q.Len() > 0 && step < 16:
				serve(&q)
			case q.Len() > 0:
				q.Remove(all[step*7%len(all)])
			}
		}
		said := make(map[*waiter]float64)
		for _, w := range all {
			if w.flow == nil {
				continue
			}
			if said[w] = q.Ahead(w); w.flow.waiters[0] == w && said[w] > 2*4*21/w.Weight+2 { // two rounds of four flows
				t.Fatalf("%v is ahead of %+v", said[w], w)
			}
		}
		for before := 0.0; q.Len() > 0; before++ {
			if w := serve(&q); said[w] != before {
				t.Fatalf("%v was served before %+v, and %v was said", before, w, said[w])
			}
		}
	})
}

func TestIdleFlowsAreForgotten(t *testing.T) {
	var q Queue[int]
	for flow := range uint64(10_000) {
		q.Add(&waiter{Weight: 1, Flow: flow, Cost: 1})
		serve(&q)
	}
	if kept := len(q.tiers[0].flows); kept > maxIdle {
		t.Errorf("%d flows are kept", kept)
	}
}

// TestNewFlowsStarveNobody: a flow that has been served goes again, however many come that were never seen.
func TestNewFlowsStarveNobody(t *testing.T) {
	var q Queue[int]
	q.Add(&waiter{Weight: 1, Cost: 1})
	served := 0
	for flow := uint64(1); flow < 1000; {
		for ; q.Len() < 5; flow++ {
			q.Add(&waiter{Weight: 1, Flow: flow, Cost: 1})
		}
		if w := serve(&q); w.Flow == 0 {
			served++
			q.Add(w)
		}
	}
	if served < 100 {
		t.Errorf("one of five flows was served %d times in 1,000", served)
	}
}

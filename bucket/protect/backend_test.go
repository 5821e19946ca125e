package protect_test

import (
	"container/heap"
	"math"
	"math/rand/v2"
)

// Times in the simulation are seconds.

type event struct {
	at float64
	do func()
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

type world struct {
	now    float64
	events events
	random *rand.Rand
	phase  phase
}

func (w *world) after(d float64, do func()) { heap.Push(&w.events, event{w.now + d, do}) }

// phase is the state of the world from some time on.
type phase struct {
	from       float64
	load       float64 // as a multiple of the backend's full capacity
	slower     float64 // a factor of the service time; 0 means 1
	hang, fail float64 // the shares of calls that get no answer, and that fail at once
}

// kind describes a backend. Service times are log-normal. It also works for callers that have left.
type kind struct {
	name        string
	workers     int
	mean, sigma float64
	thrash      float64 // it slows by this share for each multiple of its workers that it holds, beyond two
	queue       int     // beyond this it refuses; with 0, all calls share the workers
	deadline    float64 // of its callers
}

func (k kind) capacity() float64 { return float64(k.workers) / k.mean }

var (
	web     = kind{"web", 32, 0.05, 1, 0.05, 2000, 1}
	sharing = kind{"sharing", 32, 0.05, 1, 0.05, 0, 1}
	small   = kind{"small", 4, 0.01, 1, 0.05, 2000, 1}
	kinds   = []kind{
		web, sharing, small,
		{"thrashing", 32, 0.05, 1, 0.2, 2000, 1},
		{"heavy tail", 32, 0.05, 1.7, 0.05, 2000, 1},
		{"light tail", 32, 0.05, 0.3, 0.05, 2000, 1},
		{"refusing", 32, 0.05, 1, 0.05, 16, 1},
		{"big", 400, 0.2, 1, 0.05, 20000, 4},
		{"language model", 40, 4, 0.7, 0.05, 2000, 60},
	}
)

// backend works on all running calls at the same pace.
type backend struct {
	kind
	*world
	waiting                 []func()
	running                 events // by the progress at which they are done
	progress, pace, updated float64
	plan                    int // only the latest planned event counts
}

func (b *backend) call(answer func(ok bool)) {
	switch x := b.random.Float64(); {
	case x < b.phase.fail || b.queue > 0 && len(b.waiting) >= b.queue:
		b.after(0, func() { answer(false) })
	case x >= b.phase.fail+b.phase.hang:
		b.waiting = append(b.waiting, func() { answer(true) })
		b.work()
	}
}

func (b *backend) work() {
	b.progress, b.updated = b.progress+(b.now-b.updated)*b.pace, b.now
	for len(b.waiting) > 0 && (b.queue == 0 || len(b.running) < b.workers) {
		size := b.mean * math.Exp(b.sigma*b.random.NormFloat64()-b.sigma*b.sigma/2)
		heap.Push(&b.running, event{b.progress + size, b.waiting[0]})
		b.waiting = b.waiting[1:]
	}
	if len(b.running) == 0 {
		return
	}
	crowd := float64(len(b.running)+len(b.waiting)) / float64(b.workers)
	b.pace = min(1, float64(b.workers)/float64(len(b.running))) / max(1, b.phase.slower) / (1 + min(2, b.thrash*max(0, crowd-2)))
	b.plan++
	plan := b.plan
	b.after(max(0, b.running[0].at-b.progress)/b.pace, func() {
		if plan == b.plan {
			done := heap.Pop(&b.running).(event)
			b.work()
			done.do()
		}
	})
}

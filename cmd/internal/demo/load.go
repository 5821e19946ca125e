package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A load is a set of callers and their results.
type load struct {
	cluster   *cluster
	startedAt time.Time
	end       time.Time     // when callers stop
	elapsed   time.Duration // until the last one had stopped
	callers   []*caller
	done      sync.WaitGroup
}

// Ordinary callers check random keys, and hot callers check only the hot key. Both pause briefly
// between checks, like a service that has other work to do.
const (
	CallersPerNode    = 8
	HotCallersPerNode = 2
	pause             = 500 * time.Microsecond
	hotPause          = 100 * time.Microsecond
)

// hotKey is the index of the hot key, after the ordinary keys.
const hotKey = Keys

func request(k int) policy.Request {
	if k == hotKey {
		return policy.Request{Policy: hotPolicy}
	}
	return policy.Request{Policy: policyName, Key: fmt.Sprintf("user-%d", k)}
}

// A caller sends checks sequentially. mu guards its counts, which are read while it runs.
type caller struct {
	hot bool

	mu         sync.Mutex
	checks     [Keys + 1]int64
	byFallback [Keys + 1]int64 // admitted by a fallback
	admitted   [Keys + 1][]admission
	total      int64 // admitted
	decided    Deciders
	errors     int64
	lastErr    error
	latencies  []time.Duration
}

// An admission records when a check was allowed, relative to the start of the load, and its
// latency.
type admission struct{ at, latency time.Duration }

func newLoad(c *cluster) *load { return &load{cluster: c} }

// start runs the callers for the duration d.
func (l *load) start(ctx context.Context, d time.Duration) {
	l.startedAt = time.Now()
	l.end = l.startedAt.Add(d)
	for i := range nodes * (CallersPerNode + HotCallersPerNode) {
		c := &caller{hot: i >= nodes*CallersPerNode}
		l.callers = append(l.callers, c)
		l.done.Go(func() { c.run(ctx, l, i) })
	}
}

// run sends checks to the running node that seed selects, until the load ends.
func (c *caller) run(ctx context.Context, l *load, seed int) {
	r := rand.New(rand.NewPCG(uint64(seed), 1))
	every := pause
	if c.hot {
		every = hotPause
	}
	ticks := time.NewTicker(every)
	defer ticks.Stop()
	for ctx.Err() == nil && time.Now().Before(l.end) {
		running := *l.cluster.running.Load()
		n := running[seed%len(running)]
		key := hotKey
		if !c.hot {
			key = r.IntN(Keys)
		}
		begun := time.Now()
		d, err := n.Check(ctx, request(key))
		took := time.Since(begun)
		if ctx.Err() != nil {
			return
		}
		if err != nil && !slices.Contains(*l.cluster.running.Load(), n) {
			continue // the node was killed; retry on another
		}
		c.mu.Lock()
		c.count(key, d, err, admission{begun.Add(took).Sub(l.startedAt), took}, n.Name())
		c.mu.Unlock()
		<-ticks.C
	}
}

func (c *caller) count(key int, d policy.Decision, err error, a admission, receiver string) {
	c.checks[key]++
	c.latencies = append(c.latencies, a.latency)
	if err != nil {
		c.errors++
		c.lastErr = err
		return
	}
	c.decided.count(d, receiver)
	if d.Allowed {
		c.admitted[key] = append(c.admitted[key], a)
		c.total++
		if d.Degraded {
			c.byFallback[key]++
		}
	}
}

func (l *load) wait() {
	l.done.Wait()
	l.elapsed = time.Since(l.startedAt)
}

func (l *load) progress() Progress {
	p := Progress{Elapsed: time.Since(l.startedAt), Nodes: len(*l.cluster.running.Load())}
	for _, c := range l.callers {
		c.mu.Lock()
		p.Checks += int64(len(c.latencies))
		p.Admitted += c.total
		c.mu.Unlock()
	}
	return p
}

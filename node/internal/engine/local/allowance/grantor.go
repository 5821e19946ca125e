package allowance

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport"
)

// superviseInterval is how often an unanswered recall is repeated.
const superviseInterval = 100 * time.Millisecond

// A Grantor grants allowances for the keys that this node owns. It is safe for concurrent use.
type Grantor struct {
	ledger
	cl          *cluster.Cluster
	limits      *table.Limits
	active      atomic.Bool
	hasOutdated atomic.Bool
}

// NewGrantor returns a Grantor for the keys in owned, and registers its call and its goroutine. notify
// makes a node call Holder.Recall. It must not block, and may fail.
func NewGrantor(
	cl *cluster.Cluster, owned *table.Table, limits *table.Limits, notify func(node string, id bucket.ID),
) *Grantor {
	g := &Grantor{cl: cl, limits: limits, ledger: ledger{
		env: cl, table: owned, maxShares: maxKeys(owned.MaxBytes()), notify: notify,
		parts: make([]partition, cl.Partitions), sessions: make(map[string]*session), wake: make(clock.Wake, 1),
	}}
	g.epochs.Store(rand.Uint64() / 2) // so that a holder notices a restart
	reportCall.Handle(&cl.Mux, g.serve)
	cl.GoWithPeers(g.run)
	return g
}

// Withhold grants no allowances for the keys of which f is true. Call it before the node starts.
func (g *Grantor) Withhold(f func(part int, id bucket.ID, g *table.Group, now bucket.Instant) bool) {
	g.withholds = f
}

// IsActive reports whether any node has ever sent a report. Until then, operations need not call Enter.
// The first report of a node is granted nothing, which gives those in progress time to end.
func (g *Grantor) IsActive() bool { return g.active.Load() }

func (g *Grantor) serve(from transport.Hello, body []byte) ([]byte, error) {
	q, err := decodeReport(body, g.limits)
	defer q.release()
	if err != nil {
		return nil, err
	}
	g.active.Store(true)
	return g.answer(g.sessionOf(cluster.ProcessName(from.ID, from.Boot), from.ID), &q, nodesOf(g.cl)), nil
}

// Recall recalls the allowances of a key. It reports whether the bucket has all usage so far, apart from
// that of failed holders. If not, call it again soon.
func (g *Grantor) Recall(id bucket.ID) bool { return g.recallKey(id) == nil }

// RecallAndWait recalls the allowances of some keys, and waits until no holder can spend them.
func (g *Grantor) RecallAndWait(ids []bucket.ID) {
	var pending []<-chan struct{}
	for _, id := range ids {
		pending = append(pending, g.recallKey(id))
	}
	g.await(g.cl.Life(), pending)
}

func (g *Grantor) recallKey(id bucket.ID) <-chan struct{} {
	ps := &g.parts[g.PartitionOf(id)]
	ps.Lock()
	defer ps.Unlock()
	p := ps.promises[id]
	if p == nil {
		return nil
	}
	g.exclude(ps, id)
	return g.recallAndWatch(id, p)
}

// Suspend recalls the allowances of a partition, and waits for them. It grants none until resume is called.
func (g *Grantor) Suspend(ctx context.Context, part int) (resume func()) {
	ps := &g.parts[part]
	ps.Lock()
	ps.suspended++
	ps.Unlock()
	g.await(ctx, g.recallPartition(ps))
	return func() {
		ps.Lock()
		defer ps.Unlock()
		ps.suspended--
	}
}

// Invalidate has the allowances of a partition recalled soon, because its levels may have fallen. It
// takes no lock.
func (g *Grantor) Invalidate(part int) {
	if g.IsActive() {
		g.parts[part].outdated.Store(true)
		g.hasOutdated.Store(true)
		g.wake.Send()
	}
}

// Drain recalls all allowances, waits for them, and grants no more.
func (g *Grantor) Drain(ctx context.Context) {
	g.draining.Store(true)
	var pending []<-chan struct{}
	for part := range g.parts {
		pending = append(pending, g.recallPartition(&g.parts[part])...)
	}
	g.await(ctx, pending)
}

func (g *Grantor) recallPartition(ps *partition) (pending []<-chan struct{}) {
	ps.Lock()
	defer ps.Unlock()
	for id, p := range ps.promises {
		pending = append(pending, g.recallAndWatch(id, p))
	}
	return pending
}

// await waits for the recalls that are not nil. A holder that keeps reporting never becomes overdue, and
// cannot return spent tokens while this node may not decide. So there is a timeout.
func (g *Grantor) await(ctx context.Context, pending []<-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, 3*term)
	defer cancel()
	for _, returned := range pending {
		if returned != nil {
			select {
			case <-returned:
			case <-ctx.Done():
			}
		}
	}
}

// run supervises the holders: often while a recall is open, and otherwise rarely.
func (g *Grantor) run(ctx context.Context) {
	next := time.NewTimer(clock.UntilTick(unusedFor))
	defer next.Stop()
	wait := unusedFor
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
			g.recallOutdated()
			if wait <= superviseInterval {
				continue
			}
			// A check may be waiting for a holder that is long dead. The bound limits how often this runs.
			wait = min(g.supervise(), superviseInterval)
		case <-next.C:
			wait = g.supervise()
		}
		if wait == unusedFor {
			wait = clock.UntilTick(wait)
		}
		next.Reset(wait)
	}
}

func (g *Grantor) recallOutdated() {
	if !g.hasOutdated.Swap(false) {
		return
	}
	for part := range g.parts {
		if ps := &g.parts[part]; ps.outdated.Swap(false) {
			g.recallPartition(ps)
		}
	}
}

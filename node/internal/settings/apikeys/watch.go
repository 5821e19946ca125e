package apikeys

import (
	"context"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport"
)

const (
	watchInterval = 250 * time.Millisecond
	// watchTimeout is short enough that a silent owner does not let the reports of others get older
	// than UsableFor.
	watchTimeout = 400 * time.Millisecond
	// stampBytes is the size of a partition's number and stamp in a reply.
	stampBytes = 2 + 8
)

var askStamps = cluster.Call[cluster.None, []byte]{Method: transport.AskKeyStamps}

// A Watch asks the owners of all partitions whether their API keys have changed, so that a cached key
// needs no lookup of its own. If an owner does not answer, or lacks the call, its keys expire from
// the cache after FreshFor.
type Watch struct {
	cl          *cluster.Cluster
	owned       *table.Table
	partitions  []watched
	wantedUntil atomic.Int64 // on the timer clock
	wake        clock.Wake
}

// watched says that a partition's API keys did not change between since and until.
type watched struct {
	stamp        uint64 // only poll uses it
	since, until atomic.Int64
}

// NewWatch returns a Watch, and registers its call and its goroutine with cl. owned is the table of
// the partitions that this node owns.
func NewWatch(cl *cluster.Cluster, owned *table.Table) *Watch {
	w := &Watch{cl: cl, owned: owned, partitions: make([]watched, cl.Partitions), wake: make(clock.Wake, 1)}
	askStamps.Handle(&cl.Mux, func(transport.Hello, cluster.None) ([]byte, error) { return w.ownStamps(), nil })
	cl.GoWithPeers(func(ctx context.Context) {
		clock.PollWhile(ctx, watchInterval, w.wake, func() (more bool) {
			w.poll(ctx)
			return int64(cl.Elapsed()) < w.wantedUntil.Load()
		})
	})
	return w
}

// Want keeps the Watch running for about KeptFor. A node that sees no stored API keys sends nothing.
func (w *Watch) Want(now time.Duration) {
	if until := int64(now + KeptFor); until > w.wantedUntil.Load()+int64(time.Second) {
		w.wantedUntil.Store(until)
		w.wake.Send()
	}
}

// confirmedAt returns the latest time at which an answer was still right, given when its lookup
// began. w may be nil.
func (w *Watch) confirmedAt(partition int, began time.Duration) time.Duration {
	if w == nil {
		return began
	}
	p := &w.partitions[partition]
	until := time.Duration(p.until.Load()) // before since, which poll writes first
	if int64(began) <= p.since.Load() {
		return began
	}
	return max(began, until)
}

func (w *Watch) ownStamps() (reply []byte) {
	view, now := w.cl.View(), w.cl.Now()
	for part := range w.partitions {
		if !view.Owns(part) || !w.cl.MayDecide(part, now) {
			continue
		}
		if stamp := w.owned.NamesStamp(part); stamp != 0 {
			reply = binary.BigEndian.AppendUint16(reply, uint16(part))
			reply = binary.BigEndian.AppendUint64(reply, stamp)
		}
	}
	return reply
}

func (w *Watch) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	view, asked := w.cl.View(), w.cl.Elapsed()
	cluster.FanOut(view.Names, func(id string) (_ cluster.None, err error) {
		var reply []byte
		if id == w.cl.Name {
			reply = w.ownStamps()
		} else if reply, err = askStamps.Ask(ctx, w.cl.Peers, id, cluster.None{}); err != nil {
			return cluster.None{}, err
		}
		for owner := slices.Index(view.Names, id); len(reply) >= stampBytes; reply = reply[stampBytes:] {
			if part := int(binary.BigEndian.Uint16(reply)); part < len(w.partitions) && view.Owner(part) == owner {
				w.note(&w.partitions[part], binary.BigEndian.Uint64(reply[2:]), asked)
			}
		}
		return cluster.None{}, nil
	})
}

func (w *Watch) note(p *watched, stamp uint64, asked time.Duration) {
	if p.stamp != stamp {
		p.stamp = stamp
		p.since.Store(int64(w.cl.Elapsed()))
	}
	p.until.Store(int64(asked))
}

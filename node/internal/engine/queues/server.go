package queues

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/protect"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/pauses"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

const (
	// MaxWaiters is how many requests may wait for one key.
	MaxWaiters = 1000
	// MaxNodeWaiters is how many requests may wait in all queues of a Server.
	MaxNodeWaiters = 10_000
)

// A Sender is a source of requests, such as a peer's stream. It must be comparable. Answer must
// neither block nor call the Server.
type Sender interface{ Answer(protocol.Turn) }

// A Server holds the queues of the keys that this node owns. It has no goroutine; each queue has one
// timer. All methods are safe for concurrent use, but none may be called while a partition of the
// table is locked.
type Server struct {
	cl     *cluster.Cluster
	owned  *table.Table
	pauses *pauses.Store
	count  atomic.Int64 // len(queues), so that checks skip the lock while there are no queues

	mu        sync.Mutex // guards the following, and every queue
	queues    map[bucket.ID]*keyQueue
	connected map[Sender]bool // the receivers of broadcasts
	waiters   int             // in all queues
	ended     earlyEnds
	closed    bool
}

// Connect subscribes a peer's stream to broadcasts.
func (s *Server) Connect(from Sender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connected[from] = true
}

// Disconnect removes all entries of a sender without answering them, and ends its broadcasts. It may
// be called without Connect.
func (s *Server) Disconnect(from Sender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.connected, from)
	now := s.cl.Elapsed()
	for _, q := range s.queues {
		for _, e := range q.entries {
			if e.from == from {
				q.remove(now, e, protect.Unknown)
			}
		}
		q.advance(now)
	}
}

// broadcast sends t to this node's Client and to all connected peers. s.mu is held.
func (s *Server) broadcast(t protocol.Turn) {
	for to := range s.connected {
		to.Answer(t)
	}
}

// Handle processes one message from a Client. For QueueWaiting and QueueRunning, g holds the key's
// limits, and t must have a cost for each. If g is nil, the reply is TurnMoved.
func (s *Server) Handle(from Sender, t *protocol.QueueRequest, g *table.Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q, now := s.queues[t.ID], s.cl.Elapsed()
	switch {
	case t.Op > protocol.QueueRunning:
		if q != nil && q.entries[t.Number] != nil {
			q.end(now, from, t)
		} else if t.Op != protocol.QueueLeft && (q == nil || q.kind == protocol.ForBackend) {
			s.ended.add(t.Number) // a call that has left one connection may return on another
		}
	case t.Op == protocol.QueueRunning && s.ended.has(t.Number):
		from.Answer(protocol.Turn{Verdict: protocol.TurnEnded, Number: t.Number})
	case s.closed || g == nil || !s.owns(t.ID):
		from.Answer(protocol.Turn{Verdict: protocol.TurnMoved, Number: t.Number})
	default:
		q = s.queueFor(now, t)
		q.add(now, from, t, g)
	}
	if q != nil {
		q.advance(now)
	}
}

// owns reports whether this node may decide for a key now.
func (s *Server) owns(id bucket.ID) bool {
	return s.cl.View().Owns(s.cl.PartitionOf(id)) && s.cl.HasAuthority(s.cl.Now())
}

// queueFor returns the queue for a request, and creates it if necessary. s.mu is held.
func (s *Server) queueFor(now time.Duration, t *protocol.QueueRequest) *keyQueue {
	if q := s.queues[t.ID]; q != nil {
		if q.kind == t.Kind {
			return q
		}
		q.close(now) // the policy has changed
	}
	q := newKeyQueue(s, t)
	s.queues[t.ID] = q
	s.count.Add(1)
	return q
}

// Has reports whether a key has a queue: a request waits or holds a grant, or one has waited recently.
func (s *Server) Has(id bucket.ID) bool {
	if s.count.Load() == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queues[id] != nil
}

// Took reports that the cost of a grant was consumed, which ends the grant: otherwise the cost would
// count twice. A number that names no entry is ignored.
func (s *Server) Took(id bucket.ID, number uint64) {
	if s.count.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.queues[id]; q != nil && q.entries[number] != nil {
		now := s.cl.Elapsed()
		q.remove(now, q.entries[number], protect.Succeeded)
		q.advance(now)
	}
}

// Freed reports that a key may have regained tokens or slots.
func (s *Server) Freed(id bucket.ID) {
	if s.count.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.queues[id]; q != nil {
		q.advance(s.cl.Elapsed())
	}
}

// Settled is Freed for a reservation that was settled or dropped. If the reservation had to wait, its
// flow is charged the final cost instead of the estimate. That is each[i] for limit i, or cost if
// each has no such element.
func (s *Server) Settled(id bucket.ID, r *booking.Request, cost int64, each []int64) {
	if s.count.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.queues[id]; q != nil {
		q.settle(r, cost, each)
		q.advance(s.cl.Elapsed())
	}
}

// Close answers all current and future requests with TurnMoved, and stops all timers.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, q := range s.queues {
		q.close(s.cl.Elapsed())
	}
}

// CloseBreakers closes the automatic breakers of the backends whose first limit has the given tag.
func (s *Server) CloseBreakers(tag uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cl.Elapsed()
	for _, q := range s.queues {
		if b, ok := q.resource.(*backendResource); ok && q.tag == tag {
			b.controller.CloseBreaker(bucket.Instant(now))
			q.advance(now)
		}
	}
}

// Stats holds sums over a set of queues.
type Stats struct {
	Lines   int64 // queues
	Waiting int64 // requests that wait
	Turns   int64 // outstanding grants; at protected backends, calls in flight
	Limit   int64 // the learned limits of protected backends
	Open    int64 // protected backends whose breaker is open
}

// Stats sums up the queues by the tag of their first limit.
func (s *Server) Stats() map[uint64]Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	byTag := make(map[uint64]Stats)
	for id, q := range s.queues {
		if !s.owns(id) {
			continue
		}
		sum, learned := byTag[q.tag], q.resource.learned()
		sum.Lines++
		sum.Waiting += int64(q.waiting.Len())
		sum.Turns += int64(q.resource.outstanding())
		sum.Limit += learned.Limit
		if learned.Open {
			sum.Open++
		}
		byTag[q.tag] = sum
	}
	return byTag
}

package callers

import (
	"net/netip"
	"sync"
	"sync/atomic"
)

// A Pool is a fixed number of slots shared by all callers. It is safe for concurrent use.
type Pool struct {
	capacity int64
	taken    atomic.Int64
	refused  atomic.Uint64
}

// NewPool returns a pool with the given number of slots.
func NewPool(capacity int64) *Pool { return &Pool{capacity: capacity} }

// A Share counts the slots that one caller holds in a pool. The zero value holds none.
type Share struct{ taken atomic.Int64 }

// Take acquires n slots for s and reports whether it succeeded. Afterwards, s may hold at most one
// slot more than remain free. A caller that holds nothing yet only needs n slots to be free.
func (p *Pool) Take(s *Share, n int64) bool {
	held, total := s.taken.Add(n), p.taken.Add(n)
	if free := p.capacity - total; free >= 0 && (held == n || held <= free+1) {
		return true
	}
	p.Release(s, n)
	p.refused.Add(1)
	return false
}

// Move transfers one slot between shares if Take's rule allows it, and reports whether it did.
func (p *Pool) Move(from, to *Share) bool {
	if held := to.taken.Add(1); held > 1 && held > p.capacity-p.taken.Load()+1 {
		to.taken.Add(-1)
		p.refused.Add(1)
		return false
	}
	from.taken.Add(-1)
	return true
}

// Release returns n slots of s to the pool.
func (p *Pool) Release(s *Share, n int64) {
	p.taken.Add(-n)
	s.taken.Add(-n)
}

// Taken returns the number of slots in use.
func (p *Pool) Taken() int64 { return p.taken.Load() }

// Refused returns the number of failed calls to Take and Move.
func (p *Pool) Refused() uint64 { return p.refused.Load() }

// A Caller holds the shares of one address or access token. The zero value is ready to use.
type Caller struct {
	connections Share
	// Checks counts the caller's checks in flight.
	Checks Share
	// Waits counts the checks that may wait in a queue, and WaitingConnections the connections that
	// they occupy.
	Waits, WaitingConnections Share

	open int // open counts the connections from the address, whoever they are charged to. It is guarded by table.mu.
}

// A table maps addresses to callers for as long as they have open connections.
type table struct {
	mu     sync.Mutex
	byAddr map[netip.Prefix]*Caller
}

// connect takes a connection slot for the caller at from. It returns the caller, or nil if its
// share is exhausted.
func (t *table) connect(p *Pool, from netip.Prefix) *Caller {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.byAddr[from]
	if c == nil {
		c = new(Caller)
	}
	if !p.Take(&c.connections, 1) {
		return nil
	}
	if t.byAddr == nil {
		t.byAddr = make(map[netip.Prefix]*Caller)
	}
	t.byAddr[from] = c
	c.open++
	return c
}

func (t *table) disconnect(from netip.Prefix, c *Caller) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c.open--
	if c.open == 0 {
		delete(t.byAddr, from)
	}
}

package callers

import (
	"net/netip"
	"sync"
	"sync/atomic"
)

// Pool is something of which there is a number for all callers together. Make it with NewPool. It is safe for concurrent use.
type Pool struct {
	most    int64
	taken   atomic.Int64
	refused atomic.Uint64
}

// NewPool returns a pool of so many.
func NewPool(most int64) *Pool { return &Pool{most: most} }

// Share is what one caller has of a pool. The zero Share has nothing.
type Share struct{ taken atomic.Int64 }

// Take takes n for a caller, and says whether he may have them: not more than what is left for others afterwards. Who has nothing yet gets them as long
// as there are as many.
func (p *Pool) Take(s *Share, n int64) bool {
	mine, all := s.taken.Add(n), p.taken.Add(n)
	if free := p.most - all; free >= 0 && (mine == n || mine <= free+1) {
		return true
	}
	p.Give(s, n)
	p.refused.Add(1)
	return false
}

// Move has one that a caller has taken count for another, by the same rule.
func (p *Pool) Move(from, to *Share) bool {
	if mine := to.taken.Add(1); mine > 1 && mine > p.most-p.taken.Load()+1 {
		to.taken.Add(-1)
		p.refused.Add(1)
		return false
	}
	from.taken.Add(-1)
	return true
}

// Give gives back what was taken.
func (p *Pool) Give(s *Share, n int64) {
	p.taken.Add(-n)
	s.taken.Add(-n)
}

// Taken is how much all callers have.
func (p *Pool) Taken() int64 { return p.taken.Load() }

// Refused is how often a caller was refused.
func (p *Pool) Refused() uint64 { return p.refused.Load() }

// Caller is who has connections from one address, or with one token. The zero Caller has none.
type Caller struct {
	connections Share
	// Checks is for those that he waits for.
	Checks Share
	// Waits is for those that may wait in queues, and WaitingConnections for the connections that these hold.
	Waits, WaitingConnections Share

	open int // connections from the address, for whomever they count; guarded by its table
}

// table finds callers by their addresses, as long as they have connections.
type table struct {
	mu sync.Mutex
	by map[netip.Prefix]*Caller
}

// connect counts a connection of the caller at an address; nil if he may have no more.
func (t *table) connect(p *Pool, from netip.Prefix) *Caller {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.by[from]
	if c == nil {
		c = new(Caller)
	}
	if !p.Take(&c.connections, 1) {
		return nil
	}
	if t.by == nil {
		t.by = make(map[netip.Prefix]*Caller)
	}
	t.by[from] = c
	c.open++
	return c
}

func (t *table) disconnect(from netip.Prefix, c *Caller) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.open--; c.open == 0 {
		delete(t.by, from)
	}
}

package peers

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/transport"
)

// Config is what a Set is given by its node.
type Config struct {
	Logger *slog.Logger
	// Dial opens a connection to the address of a member.
	Dial func(ctx context.Context, addr string) (transport.Peer, error)
	// Born is the zero of the timer clock, by which deadlines of checks are given.
	Born time.Time
	// Grace is how long a connection stays open that is used no more: checks may still wait for their answers on it.
	Grace time.Duration
	// Epoch names the list of members that this node goes by. The other end is told with each frame of checks.
	Epoch func() uint64
	// Leases returns what is to be sent to a member about leases. It is called once for each Peer, before anything is sent.
	Leases func(p *Peer) Outgoing
	// Granted receives what a member says about a lease. The grant is only good for the call.
	Granted func(p *Peer, g *transport.Grant)
	// Turn receives the answer to a ticket. It must not block.
	Turn func(by *Tickets, t transport.Turn)
	// Connected is called each time that a member has been connected.
	Connected func()
	// Hello, if set, receives the handshake of each new connection, before anything is sent on it.
	Hello func(transport.Hello)
}

// Set is the connections of a node to the other members.
type Set struct {
	cfg Config

	mu       sync.Mutex
	closed   bool
	inUse    map[ring.Member]*Peer
	retiring map[*Peer]struct{}

	all  atomic.Pointer[[]*Peer]          // in use and retiring, to read without the lock
	byID atomic.Pointer[map[string]*Peer] // in use

	calls       sync.Pool    // of *Call
	due         atomic.Int64 // no check that waits has an earlier deadline
	sweep       chan struct{}
	ending      chan struct{} // closed by Close
	connections sync.WaitGroup

	// Messages about ownership that were sent, and the bytes of their frames.
	Messages, MessageBytes atomic.Uint64
}

// New returns a Set without connections.
func New(cfg Config) *Set {
	s := &Set{
		cfg: cfg, inUse: make(map[ring.Member]*Peer), retiring: make(map[*Peer]struct{}),
		sweep: make(chan struct{}, 1), ending: make(chan struct{}),
	}
	s.publishLocked()
	return s
}

// OnLeases sets Config.Leases and Config.Granted, for a lease cache that is built on the Set. Call it
// before the first Update.
func (s *Set) OnLeases(outbox func(*Peer) Outgoing, granted func(*Peer, *transport.Grant)) {
	s.cfg.Leases, s.cfg.Granted = outbox, granted
}

// OnTurn sets Config.Turn, for queues that are built on the Set. Call it before the first Update.
func (s *Set) OnTurn(turn func(*Tickets, transport.Turn)) { s.cfg.Turn = turn }

// OnHello sets Config.Hello. Call it before the first Update.
func (s *Set) OnHello(hello func(transport.Hello)) { s.cfg.Hello = hello }

// publishLocked makes the connections readable without the lock.
func (s *Set) publishLocked() {
	all := slices.AppendSeq(slices.Collect(maps.Values(s.inUse)), maps.Keys(s.retiring))
	s.all.Store(&all)
	byID := make(map[string]*Peer, len(s.inUse))
	for m, p := range s.inUse {
		byID[m.ID] = p
	}
	s.byID.Store(&byID)
}

// ByID returns the peers that are in use by the ID of their member. The map is never changed.
func (s *Set) ByID() map[string]*Peer { return *s.byID.Load() }

// IDs yields the members that there is a connection to, or will be.
func (s *Set) IDs() iter.Seq[string] { return maps.Keys(s.ByID()) }

// Speaks says whether the member with an ID understands frames of a version.
func (s *Set) Speaks(id string, version uint8) bool {
	p := s.ByID()[id]
	return p != nil && p.version.Load() >= uint32(version)
}

// IsUp says whether the member with an ID is connected.
func (s *Set) IsUp(id string) bool {
	p := s.ByID()[id]
	return p != nil && p.IsUp()
}

// Call is Peer.Call for the member with an ID.
func (s *Set) Call(ctx context.Context, id string, m transport.Method, body []byte) ([]byte, error) {
	p := s.ByID()[id]
	if p == nil {
		return nil, fmt.Errorf("node %s: %w", id, transport.ErrNotConnected)
	}
	return p.Call(ctx, m, body)
}

// All returns the peers that are in use, and those that soon will be closed.
func (s *Set) All() []*Peer { return *s.all.Load() }

// Waiting returns how many checks wait to be sent or answered.
func (s *Set) Waiting() (checks int64) {
	for _, p := range s.All() {
		p.mu.Lock()
		checks += int64(p.queued + len(p.slots) - len(p.free))
		p.mu.Unlock()
	}
	return checks
}

// Update connects to members that have no connection yet. It returns the new peers, and those that are of no more use: to members that
// are not named, or are at another address or another process by now. keep may exempt a member that is not named at all; nil exempts
// none. The caller passes the useless ones to Retire when nobody is sent there any more. After Close nothing changes, and ok is false.
func (s *Set) Update(members []ring.Member, keep func(id string) bool) (fresh, useless []*Peer, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, nil, false
	}
	named := make(map[string]ring.Member, len(members))
	for _, m := range members {
		m.State = ring.Active // a connection stays the same whatever its member is doing
		named[m.ID] = m
	}
	for m, p := range s.inUse {
		now, ok := named[m.ID]
		if ok && now == m || !ok && keep != nil && keep(m.ID) {
			continue
		}
		delete(s.inUse, m)
		s.retiring[p] = struct{}{}
		useless = append(useless, p)
	}
	for _, m := range named {
		if s.inUse[m] == nil {
			p := s.connect(m)
			s.inUse[m] = p
			fresh = append(fresh, p)
		}
	}
	s.publishLocked()
	return fresh, useless, true
}

// Retire closes peers that are of no more use, once the checks of those who were sent there have had their time: closed at once, they
// would be decided by a failure rule. It does not wait for that.
func (s *Set) Retire(useless []*Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || len(useless) == 0 { // Close closes them, and Wait may have returned
		return
	}
	s.connections.Go(func() {
		grace := time.NewTimer(s.cfg.Grace)
		defer grace.Stop()
		select {
		case <-grace.C:
		case <-s.ending:
		}
		for _, p := range useless {
			p.close()
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, p := range useless {
			delete(s.retiring, p)
		}
		s.publishLocked()
	})
}

// AwaitFirstAttempt waits until each of these peers was connected or could not be, for the time that an attempt may take at the most.
func (s *Set) AwaitFirstAttempt(fresh []*Peer) {
	patience := time.NewTimer(dialTimeout)
	defer patience.Stop()
	for _, p := range fresh {
		select {
		case <-p.tried:
		case <-patience.C:
			return
		case <-s.ending:
			return
		}
	}
}

// Close ends all connections. Checks that wait on them are completed as unreachable.
func (s *Set) Close() {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return
	}
	s.closed = true
	close(s.ending)
	s.mu.Unlock()
	for _, p := range s.All() {
		p.close()
	}
}

// Wait returns when every goroutine of the connections has ended. Call Close before, and end the network.
func (s *Set) Wait() { s.connections.Wait() }

func (s *Set) elapsed() time.Duration { return time.Since(s.cfg.Born) }

package breakers

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/transport"
)

// Config is what a Syncer needs of its node. All fields but Store are required.
type Config struct {
	Name   string // of the node
	Logger *slog.Logger
	Peers  Peers
	Store  Store // nil: breakers are closed when all nodes have ended
	// Use is called with the policies whose breakers are open, after each change and one call at a time.
	Use func(open []string)
}

// Peers are the other nodes of the cluster.
type Peers interface {
	// IDs yields the peers that this node knows, whether they are connected or not.
	IDs() iter.Seq[string]
	// IsUp reports whether a peer is connected.
	IsUp(id string) bool
	// Call sends a request to a peer and returns its reply. It fails at once if the peer is not connected.
	Call(ctx context.Context, id string, m transport.Method, body []byte) ([]byte, error)
}

// Store keeps breakers on disk.
type Store interface {
	// Breakers returns what was stored last.
	Breakers() ([]Breaker, error)
	// KeepBreakers replaces it.
	KeepBreakers(all []Breaker) error
}

// Syncer holds the breakers that a node knows and exchanges them with its peers. Make it with New. All methods are safe for concurrent use.
type Syncer struct {
	cfg Config

	mu   sync.Mutex // held while the book changes; readers load it without
	book atomic.Pointer[book]

	diskMu sync.Mutex // held while the book is written, so that a slow disk delays no change; guards:
	onDisk *book
}

// New returns a Syncer in which all breakers are closed.
func New(cfg Config) *Syncer {
	s := &Syncer{cfg: cfg, onDisk: new(book)}
	s.book.Store(s.onDisk)
	return s
}

// Load reads the breakers on disk. Call it once, before anything else.
func (s *Syncer) Load() error {
	if s.cfg.Store == nil {
		return nil
	}
	stored, err := s.cfg.Store.Breakers()
	if err != nil {
		return fmt.Errorf("read the breakers: %w", err)
	}
	s.add(stored)
	s.onDisk = s.book.Load()
	return nil
}

// All returns the breakers that were ever opened or closed, in the order of their policies.
func (s *Syncer) All() []Breaker { return s.book.Load().all() }

// Of returns the breaker of a policy, and whether it was ever opened or closed.
func (s *Syncer) Of(policy string) (b Breaker, known bool) {
	b, known = s.book.Load().byPolicy[policy]
	b.Policy = policy
	return b, known
}

// Change opens or closes a breaker here and at these peers, and sets its Time, Node and Number. It returns the peers that lack the change, with the reason.
// Call Keep afterwards.
func (s *Syncer) Change(ctx context.Context, b Breaker, peers []string) (lack map[string]error) {
	b.Time, b.Node = time.Now().UTC().Truncate(time.Microsecond), s.cfg.Name
	// A peer may have an earlier change that this node has missed, with a higher number from a clock that is ahead. The second round outbids it.
	for range 2 {
		was, _ := s.Of(b.Policy)
		b.Number = max(b.Time.UnixMicro(), was.Number+1)
		s.add([]Breaker{b})
		var outbid bool
		if lack, outbid = s.spread(ctx, b, peers); !outbid {
			break
		}
	}
	return lack
}

// add puts changes into force as far as they win, and says whether any did.
func (s *Syncer) add(changes []Breaker) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.book.Load()
	if changes = old.newer(changes); len(changes) == 0 {
		return false
	}
	next := old.with(changes)
	var open []string
	for name, b := range next.byPolicy {
		if b.Open {
			open = append(open, name)
		}
	}
	s.book.Store(next)
	s.cfg.Use(open)
	for _, b := range changes {
		if b.Open {
			s.cfg.Logger.Warn("the breaker of a policy is open, so all its requests are denied: end that with drossel breaker close", "policy", b.Policy, "by", b.By)
		} else if old.byPolicy[b.Policy].Open {
			s.cfg.Logger.Info("the breaker of a policy is closed again", "policy", b.Policy, "by", b.By)
		}
	}
	return true
}

// Keep writes the breakers to disk unless they are there, and says whether they are there now.
func (s *Syncer) Keep() bool {
	if s.cfg.Store == nil {
		return false
	}
	s.diskMu.Lock()
	defer s.diskMu.Unlock()
	if k := s.book.Load(); k != s.onDisk {
		if err := s.cfg.Store.KeepBreakers(k.all()); err != nil {
			s.cfg.Logger.Error("a change of a breaker applies, but could not be kept: check the free space and the health of the disk", "error", err)
			return false
		}
		s.onDisk = k
	}
	return true
}

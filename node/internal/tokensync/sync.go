package tokensync

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/transport"
	"github.com/drossel-dev/drossel/transport/access"
)

// Config is what a Syncer needs of its node. All fields but Store are required.
type Config struct {
	Name   string // of the node
	Logger *slog.Logger
	Peers  Peers
	Store  Store // nil: tokens are lost when all nodes have ended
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

// Store keeps tokens on disk.
type Store interface {
	// Tokens returns what was stored last.
	Tokens() ([]access.Record, error)
	// KeepTokens replaces it.
	KeepTokens(all []access.Record) error
}

// Syncer holds the tokens that a node knows and exchanges them with its peers. Make it with New. All methods are safe for concurrent use.
type Syncer struct {
	cfg Config

	// mu is held while the book changes, which includes writing to disk. Readers load the book without it.
	mu   sync.Mutex
	book atomic.Pointer[access.Book]

	met    atomic.Bool // some other node has said what it has
	older  sync.Map    // peers that the log has named because they do not know tokens
	spread chan struct{}
}

// New returns a Syncer that has no tokens.
func New(cfg Config) *Syncer { return &Syncer{cfg: cfg, spread: make(chan struct{}, 1)} }

// Book returns the tokens; nil if there are none.
func (s *Syncer) Book() *access.Book { return s.book.Load() }

// Met says whether this node knows what the cluster has: another node has told it, or it was on disk.
func (s *Syncer) Met() bool { return s.met.Load() || !s.Book().IsEmpty() }

// Load reads the tokens on disk. Call it once, before anything else.
func (s *Syncer) Load() error {
	if s.cfg.Store == nil {
		return nil
	}
	stored, err := s.cfg.Store.Tokens()
	if err != nil {
		return fmt.Errorf("read the tokens: %w", err)
	}
	s.book.Store(s.Book().With(stored))
	return nil
}

// add takes in records, and says whether any was new. kept says whether they are on disk.
func (s *Syncer) add(records []access.Record) (added, kept bool) {
	if len(records) == 0 {
		return false, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.Book()
	book := old.With(records)
	if book == old {
		return false, s.cfg.Store != nil
	}
	s.book.Store(book)
	if s.cfg.Store != nil {
		err := s.cfg.Store.KeepTokens(book.Records())
		if kept = err == nil; err != nil {
			s.cfg.Logger.Error("tokens of callers that were made or revoked count, but could not be kept: after a restart this node takes them from the others; "+
				"check the free space and the health of the disk",
				"error", err)
		}
	}
	return true, kept
}

// Result says how far a change of the tokens has come.
type Result struct {
	// Kept says that it is on the disk of this node.
	Kept bool
	// Lack are the nodes that do not have it yet, with the reason.
	Lack map[string]error
}

// ErrOlder says that a node is of a version that knows no tokens.
var ErrOlder = errors.New("it is of an earlier version, and lets everybody in: update it")

// Change takes in new records and sends them to all peers. It returns when all that can be reached have them, or after 3 s. check looks at the
// tokens there are before: its error ends the change. Changes at one node wait for each other.
func (s *Syncer) Change(ctx context.Context, change func(*access.Book) ([]access.Record, error)) (r Result, err error) {
	s.exchangeAll(ctx, nil) // so that change sees what others have made
	records, err := change(s.Book())
	if err != nil {
		return r, err
	}
	_, r.Kept = s.add(records)
	r.Lack = s.exchangeAll(ctx, records)
	select { // those that were not reached are tried again at once
	case s.spread <- struct{}{}:
	default:
	}
	return r, nil
}

const (
	compareInterval = time.Second
	callTimeout     = time.Second
	learnTimeout    = 3 * time.Second
	pollInterval    = 20 * time.Millisecond
)

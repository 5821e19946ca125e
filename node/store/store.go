package store

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"go.etcd.io/bbolt"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/base/stall"
)

// ErrStore is wrapped by every error of a store.
var ErrStore = errors.New("data directory")

// Store implements node.Store and node.GroupStore in a directory. It is safe for concurrent use.
type Store struct {
	db   *database
	dir  string
	path string // of the database
	log  *slog.Logger
	disk stall.Guard

	entriesMu sync.Mutex  // guards index, and is held during transactions on entries
	index     *entryIndex // nil until it is needed

	journalNoted sync.Once
	failed       failedWrites

	journalMu   sync.Mutex // guards the fields below
	lastJournal uint64     // the highest journal number in use
	journal     journal
	dates       batchDates
}

// Names of the bbolt buckets.
var (
	revisionsBucket = []byte("editions")
	entriesBucket   = []byte("limits") // per-key overrides and API keys, by ID
	nodeBucket      = []byte("node")   // single JSON records, such as the node's name
)

const (
	fileName = "drossel.db"
	dirMode  = 0o700
	fileMode = 0o600
)

// Open opens the store in dir, and creates both if necessary. A file that is damaged, of an unknown
// format or of a newer version is moved aside, which is logged at level Error. Its intact records
// are preserved; the rest must come from other nodes, or is lost.
//
// A server should check TokenLoss next. A nil log discards messages. The error wraps ErrStore.
func Open(dir string, log *slog.Logger) (*Store, error) {
	s, err := open(dir, log)
	if err != nil {
		return nil, err
	}
	if err := checkImports(dir); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.disk.Dir = dir
	s.disk.Timeout = hangTimeout
	return s, nil
}

// open is Open for a command that waits for the disk as long as it takes.
func open(dir string, log *slog.Logger) (*Store, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStore, err)
	}
	s := &Store{dir: dir, path: filepath.Join(dir, fileName), log: log}
	if err := s.openDatabase(); err != nil {
		return nil, err
	}
	if err := s.repairJournals(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStore, errors.Join(err, s.db.Close()))
	}
	return s, nil
}

// Close closes the database and the current journal. While the disk hangs, it fails and leaves them open.
func (s *Store) Close() error {
	if err := s.writeLocked(&s.journalMu, 0, s.closeFiles); err != nil {
		return fmt.Errorf("%w: close %s: %w", ErrStore, s.dir, err)
	}
	return nil
}

func (s *Store) closeFiles() error {
	err := s.db.Close()
	if f := s.journal.file; f != nil {
		err = errors.Join(err, f.Close())
	}
	_ = passToOwner(s.dir) // or one run as root would lock the service out. Some file systems refuse it.
	return err
}

// Editions returns the stored policy revisions, oldest first. The error wraps ErrStore.
func (s *Store) Editions() (all []node.Edition, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(revisionsBucket).ForEach(func(k, v []byte) error {
			if bytes.Equal(k, guardKey) {
				return nil
			}
			var e node.Edition
			if err := json.Unmarshal(v, &e); err != nil {
				return fmt.Errorf("revision %x: %w", k, err)
			}
			all = append(all, e)
			return nil
		})
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrStore, s.path, err)
	}
	return all, nil
}

// KeepEdition stores a policy revision, and deletes all but the newest node.MaxEditions. The error
// wraps ErrStore.
func (s *Store) KeepEdition(e node.Edition) error {
	text, err := json.Marshal(e)
	if err == nil {
		err = s.update(func(tx *writer) error {
			if err := tx.put(revisionsBucket, revisionKey(&e), text); err != nil {
				return err
			}
			return trimRevisions(tx)
		})
	}
	if err != nil {
		return fmt.Errorf("%w: save revision %v in %s: %w", ErrStore, &e, s.path, err)
	}
	return nil
}

// revisionKey returns the database key of e. Keys sort by precedence: by number, then by digest.
func revisionKey(e *node.Edition) []byte {
	return append(binary.BigEndian.AppendUint64(nil, e.Number), e.Digest...)
}

// trimRevisions deletes the oldest revisions in excess of node.MaxEditions.
func trimRevisions(tx *writer) error {
	var keys [][]byte
	err := tx.Bucket(revisionsBucket).ForEach(func(k, _ []byte) error {
		if !bytes.Equal(k, guardKey) {
			keys = append(keys, k)
		}
		return nil
	})
	for i := 0; i < len(keys)-node.MaxEditions && err == nil; i++ {
		err = tx.put(revisionsBucket, keys[i], nil)
	}
	return err
}

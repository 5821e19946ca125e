package store

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/base/stall"
)

const (
	// hangTimeout is how long the disk may take to sync one byte.
	hangTimeout = 2 * time.Second
	// writeLimit bounds a write, other than a compaction, while the rest of the disk answers.
	writeLimit = time.Minute
)

// Hangs reports whether the disk has stopped answering. Writes then fail at once, until it answers again.
// A write that was waiting has failed too, but may still take effect.
func (s *Store) Hangs() bool { return s.disk.Hangs() }

// Watch writes to the disk once a second until ctx ends, so that Hangs notices a stall within 3 s. Without
// it, only the next write does.
func (s *Store) Watch(ctx context.Context) { s.disk.Watch(ctx) }

// writeLocked runs op with mu held, and fails if the disk hangs. op then continues, and keeps mu.
func (s *Store) writeLocked(mu *sync.Mutex, limit time.Duration, op func() error) error {
	return s.disk.DoLong(limit, func() error {
		mu.Lock()
		defer mu.Unlock()
		return op()
	}, nil)
}

// A snapshot lets a write that may be abandoned read its caller's iterator.
type snapshot struct {
	mu     sync.Mutex // held while the iterator runs
	pull   func() (node.Batch, bool)
	stop   func()
	closed bool
}

func newSnapshot(all iter.Seq[node.Batch]) *snapshot {
	s := new(snapshot)
	s.pull, s.stop = iter.Pull(all)
	return s
}

// next returns the next batch, if there is one. It fails after close, so that a truncated snapshot is
// never taken for a complete one.
func (s *snapshot) next() (b node.Batch, ok bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return b, false, stall.ErrHung
	}
	b, ok = s.pull()
	return b, ok, nil
}

func (s *snapshot) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.stop()
}

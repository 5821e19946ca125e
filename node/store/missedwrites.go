package store

import (
	"os"
	"path/filepath"
	"sync"
)

// After a failed write, the roster still marks the directory as complete, and a full disk has no room to
// correct it. It does have room for an empty file. While that exists, Roster reports that writes were missed.

const missedWritesFile = "missed-writes"

// A writeKind is a kind of data that the node writes again after a failure, until it succeeds.
type writeKind int

const (
	entriesWrite writeKind = iota
	batchesWrite
	rosterWrite
	writeKinds
)

// failedWrites has the kinds whose last write has failed.
type failedWrites struct {
	mu    sync.Mutex
	kinds [writeKinds]bool
}

// noteWrite records the result of a write, and returns it. The caller is guarded against a hung disk.
func (s *Store) noteWrite(kind writeKind, result error) error {
	s.failed.mu.Lock()
	defer s.failed.mu.Unlock()
	s.failed.kinds[kind] = result != nil
	name := filepath.Join(s.dir, missedWritesFile)
	switch {
	case result != nil && !s.hasMarker(missedWritesFile):
		if os.WriteFile(name, nil, fileMode) == nil { // a read-only disk is left to the other nodes to notice
			_ = syncDir(s.dir)
		}
	case kind == rosterWrite && s.failed.kinds == [writeKinds]bool{}:
		// This roster has what Roster has reported about an earlier process, and this one has caught up.
		_ = os.Remove(name)
	}
	return result
}

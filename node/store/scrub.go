package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"

	"go.etcd.io/bbolt"
)

// A database is a bbolt database that can wait for its read transactions.
type database struct {
	*bbolt.DB
	readers sync.RWMutex // read-locked during each View
}

func openBolt(path string, options *bbolt.Options) (*database, error) {
	db, err := bbolt.Open(path, fileMode, options)
	if err != nil {
		return nil, err
	}
	return &database{DB: db}, nil
}

// View runs read in a read transaction. read must not start another transaction.
func (d *database) View(read func(*bbolt.Tx) error) error {
	d.readers.RLock()
	defer d.readers.RUnlock()
	return d.DB.View(read)
}

// Scrub overwrites the free pages of the database, in which deleted records stay readable until bbolt
// reuses them. node.Node.ForgetKey calls it. The error wraps ErrStore.
func (s *Store) Scrub() error {
	err := s.disk.DoLong(0, s.zeroFreePages, nil)
	if err == nil {
		// The older of the two meta pages still refers to free pages, and is used if the newer is damaged.
		err = s.update(func(*writer) error { return nil })
	}
	if err != nil {
		return fmt.Errorf("%w: overwrite deleted records in %s: %w", ErrStore, s.path, err)
	}
	return nil
}

func (s *Store) zeroFreePages() (err error) {
	tx, err := s.db.Begin(true) // no page is allocated or freed while it is open
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, tx.Rollback()) }()
	// Only read transactions that are already open can see pages that are free now.
	s.db.readers.Lock()
	size := s.db.Info().PageSize
	s.db.readers.Unlock()

	f, err := os.OpenFile(s.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Sync(), f.Close()) }()
	page, zeros := make([]byte, size), make([]byte, size)
	for id := 0; ; id++ {
		info, err := tx.Page(id)
		if info == nil { // after the last page
			return err
		}
		if info.Type != "free" {
			continue
		}
		offset := int64(id) * int64(size)
		if _, err = f.ReadAt(page, offset); err == nil && !bytes.Equal(page, zeros) {
			_, err = f.WriteAt(zeros, offset)
		}
		if err != nil {
			return err
		}
	}
}

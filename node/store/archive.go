package store

import (
	"errors"
	"fmt"
	"os"
	"time"

	"go.etcd.io/bbolt"
)

// Archive writes a copy of the database beside it, and returns the copy's path. A node calls it before it
// drops settings that the cluster deleted while the directory was away. The error wraps ErrStore.
func (s *Store) Archive() (string, error) {
	path := s.path + ".outdated-" + time.Now().UTC().Format("20060102T150405Z")
	if err := s.disk.DoLong(0, func() error { return s.copyDatabase(path) }, nil); err != nil {
		return "", fmt.Errorf("%w: copy %s: %w", ErrStore, s.path, err)
	}
	return path, nil
}

func (s *Store) copyDatabase(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = s.db.View(func(tx *bbolt.Tx) error {
		_, err := tx.WriteTo(f)
		return err
	})
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

package store

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// Peeked is the result of Peek. It is the zero value if the directory has no store yet.
type Peeked struct {
	// Name is the name of the node that the directory belongs to.
	Name string
	// InUse reports whether a process has the store open.
	InUse bool
	// Damage is the reason why Open would move the database aside, or empty.
	Damage string
}

// Peek inspects the store in dir without changing it. It fails if the current user cannot write to
// the database.
func Peek(dir string) (p Peeked, err error) {
	s := &Store{dir: dir, path: filepath.Join(dir, fileName)}
	if f, err := os.OpenFile(s.path, os.O_RDWR, 0); err == nil {
		f.Close()
	} else if !errors.Is(err, os.ErrNotExist) {
		return p, err
	}
	d, err := s.inspect(&bbolt.Options{Timeout: time.Millisecond, ReadOnly: true})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return Peeked{InUse: true}, nil
	case errors.Is(err, os.ErrNotExist):
		return p, nil
	case err != nil || d.reason != "":
		return Peeked{Damage: d.reason}, err
	}
	defer s.db.Close()
	if s.hasBucket(nodeBucket) {
		p.Name, err = s.Name()
	}
	return p, err
}

// hasBucket reports whether the database has the named bucket. A database of an older version may
// not.
func (s *Store) hasBucket(name []byte) (ok bool) {
	_ = s.db.View(func(tx *bbolt.Tx) error {
		ok = tx.Bucket(name) != nil
		return nil
	})
	return ok
}

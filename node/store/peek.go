package store

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// Peeked is what Peek has seen of a directory. It is the zero value if there is no store yet.
type Peeked struct {
	// Name is that of the node of the directory.
	Name string
	// InUse says that a process has the store open.
	InUse bool
	// Damage says why Open would move the database aside. Peek does not read all of it.
	Damage string
}

// Peek looks at the store in a directory, and changes nothing. It fails if this user could not write to the database.
func Peek(dir string) (p Peeked, err error) {
	s := &Store{name: filepath.Join(dir, fileName)}
	if info, err := os.Stat(s.name); errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return p, nil
	}
	f, err := os.OpenFile(s.name, os.O_RDWR, 0)
	if err != nil {
		return p, err
	}
	f.Close()
	if p.Damage, err = wrongDatabase(s.name); p.Damage != "" || err != nil {
		return p, err
	}
	p.Damage = guarded(func() {
		if s.db, err = bbolt.Open(s.name, fileMode, &bbolt.Options{Timeout: time.Millisecond, ReadOnly: true}); err != nil {
			return
		}
		defer s.db.Close()
		if s.has(own) {
			p.Name, err = s.Name()
		}
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return Peeked{InUse: true}, nil
	}
	return p, err
}

// has says whether the database has a part, which that of an earlier version may lack.
func (s *Store) has(part []byte) (has bool) {
	s.db.View(func(tx *bbolt.Tx) error {
		has = tx.Bucket(part) != nil
		return nil
	})
	return has
}

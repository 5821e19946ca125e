package store

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
)

// numberBytes is the size of an entry's version number, which precedes its text in the stored
// value.
const numberBytes = 8

// Entries returns up to limit stored entries (per-key overrides and API keys) whose IDs are greater
// than after, ordered by ID. The error wraps ErrStore.
func (s *Store) Entries(after bucket.ID, limit int) (all []table.Entry, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(entriesBucket).Cursor()
		id := after.Bytes()
		k, v := c.Seek(id[:])
		if bytes.Equal(k, id[:]) {
			k, v = c.Next()
		}
		for ; k != nil && len(all) < limit; k, v = c.Next() {
			if len(k) != len(id) || len(v) < numberBytes {
				return fmt.Errorf("the override of key %x is malformed (%d bytes)", k, len(v))
			}
			all = append(all, table.Entry{
				ID:     idOf(k),
				Number: binary.BigEndian.Uint64(v), Text: string(v[numberBytes:]),
			})
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrStore, s.path, err)
	}
	return all, nil
}

// KeepEntries stores entries. It skips an entry if one with the same ID and the same or a higher
// number is already stored. The error wraps ErrStore.
func (s *Store) KeepEntries(entries []table.Entry) error {
	err := s.update(func(tx *writer) error {
		b := tx.Bucket(entriesBucket)
		for _, e := range entries {
			id := e.ID.Bytes()
			if old := b.Get(id[:]); len(old) >= numberBytes && binary.BigEndian.Uint64(old) >= e.Number {
				continue
			}
			value := append(binary.BigEndian.AppendUint64(nil, e.Number), e.Text...)
			if err := tx.put(entriesBucket, id[:], value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: save the overrides of %d keys in %s: %w", ErrStore, len(entries), s.path, err)
	}
	return nil
}

// ForgetEntries deletes the stored entries that match one of entries in both ID and number. The
// error wraps ErrStore.
func (s *Store) ForgetEntries(entries []table.Entry) error {
	err := s.update(func(tx *writer) error {
		b := tx.Bucket(entriesBucket)
		for _, e := range entries {
			id := e.ID.Bytes()
			if old := b.Get(id[:]); len(old) < numberBytes || binary.BigEndian.Uint64(old) != e.Number {
				continue
			}
			if err := tx.put(entriesBucket, id[:], nil); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: delete the overrides of %d keys in %s: %w", ErrStore, len(entries), s.path, err)
	}
	return nil
}

// idOf decodes an ID from 16 bytes.
func idOf(b []byte) bucket.ID {
	return bucket.ID{Hi: binary.BigEndian.Uint64(b), Lo: binary.BigEndian.Uint64(b[8:])}
}
